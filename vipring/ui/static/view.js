// What the user has chosen. Filter and subject are kept in the URL, so that a reload or a bookmark keeps them.

const asked = new URLSearchParams(location.search);
const kind = ["address", "node"].find((each) => asked.get(each));

export const view = {
  filter: asked.get("filter") ?? "",
  subject: kind ? { kind, name: asked.get(kind) } : null,
  window: 0,
  pages: {},
};

let wholeNames = new Set();

let listener = () => {};

export function onChoice(changed) {
  listener = changed;
}

export function choose(choice) {
  const { filter, subject } = Object.assign(view, choice);
  const kept = { ...(filter && { filter }), ...(subject && { [subject.kind]: subject.name }) };
  const query = String(new URLSearchParams(kept));
  history.replaceState(null, "", query ? `?${query}` : location.pathname);
  listener();
}

export function filterBy(filter) {
  choose({ filter, pages: {} });
}

/** Show the details of `{kind, name}`, or none. */
export function inspect(subject) {
  const pages = Object.entries(view.pages).filter(([name]) => !name.startsWith("rows"));
  choose({ subject, pages: Object.fromEntries(pages) });
}

/** The names of all addresses, Services, pools and nodes. */
export function knowNames(names) {
  wholeNames = new Set(names.map((name) => name.toLowerCase()));
}

/**
 * The items that match every word of the filter; `names` gives an item's names.
 * A word that is a whole name matches only that name, so that n1 does not find n10.
 */
export function filtered(items, names) {
  const words = view.filter.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = (word, name) => (wholeNames.has(word) ? name === word : name.includes(word));
  return items.filter((item) =>
    words.every((word) => names(item).some((name) => name && matches(word, name.toLowerCase()))),
  );
}
