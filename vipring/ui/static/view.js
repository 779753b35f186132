// What the user has chosen. The URL holds all of it, so that Back, a reload and a shared link show the same view.

export const PERIODS = { "5m": 300, "1h": 3600, "24h": 86400 };
const PAGE = "page.";
/** The lists of the dialog have ids that begin with this. */
export const IN_DIALOG = "details ";
// A browser keeps 50 entries of a tab's history, and cannot go back further.
const MOST_STEPS = 40;

/** `section` is the URL's fragment, and `pages` has the page of each list, counted from 0. */
export const view = read();

let listener = () => {};
// Whether the history's current entry was made by typing into the filter.
let typing = false;
// Whether the browser is on its way back to the entry before the dialog.
let returning = false;

function read() {
  const asked = new URLSearchParams(location.search);
  const kind = ["address", "node"].find((name) => asked.get(name));
  const pages = [...asked]
    .filter(([name, number]) => name.startsWith(PAGE) && /^[1-9]\d*$/.test(number))
    .map(([name, number]) => [name.slice(PAGE.length), number - 1]);
  return {
    filter: asked.get("filter") ?? "",
    subject: kind ? { kind, name: asked.get(kind) } : null,
    period: Object.hasOwn(PERIODS, asked.get("period")) ? asked.get("period") : "",
    pages: Object.fromEntries(pages),
    section: location.hash,
  };
}

/** The view as the query and the fragment of a URL. */
export function place() {
  const { filter, subject, period, pages, section } = view;
  const query = new URLSearchParams();
  if (filter) query.set("filter", filter);
  if (subject) query.set(subject.kind, subject.name);
  if (period) query.set("period", period);
  for (const [id, page] of Object.entries(pages)) if (page) query.set(PAGE + id, page + 1);
  return (String(query) && `?${query}`) + section;
}

/** Put the view into the address bar. An entry's `steps` is how far back the page was last seen without the dialog. */
function record({ replace = false, steps = 0 } = {}) {
  if (returning || place() === location.search + location.hash) return;
  if (replace) history.replaceState(history.state, "", location.pathname + place());
  else history.pushState({ steps }, "", location.pathname + place());
}

// A link may hold what the page does not know.
record({ replace: true });

addEventListener("popstate", () => {
  if (returning) {
    // The user may have made another choice in the meantime.
    returning = false;
    record({ steps: view.subject ? 1 : 0 });
  } else {
    typing = false;
    Object.assign(view, read());
  }
  listener();
});

export function onChoice(changed) {
  listener = changed;
}

/** Change the view. Back undoes that, except for the pages of the dialog's lists. */
export function choose(choice) {
  Object.assign(view, choice);
  typing = false;
  record({ replace: Boolean(view.subject) });
  listener();
}

/** Filter the page, and close the dialog. What is `typed` in one go makes one entry in the history. */
export function filterBy(filter, { typed = false } = {}) {
  Object.assign(view, { filter, subject: null, pages: {} });
  record({ replace: typed && typing });
  typing = typed;
  listener();
}

/** Show the details of `{kind, name}`, or none. */
export function inspect(subject) {
  if (!subject && !view.subject) return;
  const steps = history.state?.steps ?? 0;
  // The dialog of a shared link has no entry before it.
  const linked = view.subject && !steps && !returning;
  const pages = Object.entries(view.pages).filter(([id]) => !id.startsWith(IN_DIALOG));
  Object.assign(view, { subject, pages: Object.fromEntries(pages) });
  typing = false;
  if (subject) {
    record({ steps: linked ? 0 : steps + 1 });
  } else if (steps && steps <= MOST_STEPS && !returning) {
    // Closing is the same as Back, so that Back does not open the dialog again.
    returning = true;
    history.go(-steps);
  } else {
    record();
  }
  listener();
}
