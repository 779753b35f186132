// What the user has chosen. The filter is kept in the URL, so that a reload or a bookmark keeps it.

export const view = {
  filter: new URLSearchParams(location.search).get("filter") ?? "",
  window: 0,
  pages: {},
};

let wholeNames = new Set();

let listener = () => {};

export function onChoice(changed) {
  listener = changed;
}

export function choose(choice) {
  Object.assign(view, choice);
  listener();
}

export function filterBy(filter) {
  history.replaceState(null, "", filter ? `?${new URLSearchParams({ filter })}` : location.pathname);
  choose({ filter, pages: {} });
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
