// Parts that several sections use.

import { h } from "./dom.js";
import { choose, filterBy, inspect, place, view } from "./view.js";

// Each tone has a shape of its own, so that no state depends on colour.
const ICONS = {
  good: ["M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z", "M5 8.2l2.1 2.1L11 6"],
  warning: ["M8 1.2 15.4 14.4H.6z", "M8 6.2v3.6M8 12.1v.1"],
  bad: ["M3 1.5h10L14.5 3v10L13 14.5H3L1.5 13V3z", "M5.5 5.5l5 5M10.5 5.5l-5 5"],
  unknown: ["M8 .5 15.5 8 8 15.5.5 8z", "M5.5 8h5"],
  info: ["M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z", "M8 7.5v4M8 4.7v.1"],
};

export function shape(tone) {
  const [outline, mark] = ICONS[tone];
  return [h("path.outline", { d: outline }), h("path.mark", { d: mark })];
}

export const icon = (tone) =>
  h(`svg.icon.${tone}`, { viewBox: "0 0 16 16", "aria-hidden": "true" }, shape(tone));

export const state = (tone, text) => h(`span.state.${tone}`, icon(tone), text);

// A command in backticks, a user's text in quotes (see `in_quotes` in cluster/text.py), or a reference to the manual.
const MARKED = /(`[^`]+`|"(?:[^"\\]|\\.)*"?|(?<![^\s(])docs(?:\/[\w-]+)+\.md(?:#[\w-]+)?)/;

/**
 * vipring's own advice, with its commands as code and its references to the manual as links.
 * Never pass a cause, a reason or an error: those repeat what users and other programs have written.
 */
export function prose(text) {
  return text.split(MARKED).map((part, index) => {
    if (index % 2 === 0 || part.startsWith('"')) return part;
    return part.startsWith("`") ? command(part.slice(1, -1)) : h("a", { href: manualPage(part) }, part);
  });
}

/** The URL of a page of the manual. It carries the view, to which the manual's header leads back. */
export function manualPage(reference) {
  const back = place() && `?${new URLSearchParams({ back: place() })}`;
  return reference.replace(/(?=#|$)/, () => back);
}

/** A command wraps between its words, because a break after a hyphen would look like a space. */
const command = (text) => h("code", text.split(/( )/).map((part) => (part.includes("-") ? h("span", part) : part)));

export const empty = (...text) => h("p.empty", text);

export function title(id, text, ...rest) {
  return h("div.title", h("h2", { id: `${id}-title` }, text), rest);
}

/** A name in a table. Only a long one may wrap: a crowded table would break short ones after each letter. */
export const word = (name) =>
  name && h("span", { class: /^.{0,12}$|^[\d.]+(:\d+)?$/.test(name) ? "word" : "long" }, name);

/** A name that filters the page by itself, or ends that. */
export function filterButton(name) {
  const pressed = view.filter === name;
  return h(
    "button.name",
    { "aria-pressed": String(pressed), onclick: () => filterBy(pressed ? "" : name) },
    word(name),
  );
}

/** The name of an address or node, which opens its details. */
export const subjectButton = (kind, name) =>
  h("button.name.subject", { "aria-haspopup": "dialog", onclick: () => inspect({ kind, name }) }, word(name));

/** The chosen page of a long list, and the buttons that turn it. `id` tells lists of the same name apart. */
export function paged(name, items, size, id = name) {
  const last = Math.max(0, Math.ceil(items.length / size) - 1);
  const page = Math.min(view.pages[id] ?? 0, last);
  const shown = items.slice(page * size, (page + 1) * size);
  // A button that became `disabled` would lose the focus.
  const turn = (to, label, sign) => {
    const possible = to >= 0 && to <= last;
    const onclick = () => possible && choose({ pages: { ...view.pages, [id]: to } });
    return h(
      "button",
      { "aria-label": `${label} ${name}`, "aria-disabled": String(!possible), onclick },
      sign,
    );
  };
  const range = `${page * size + 1}–${page * size + shown.length} of ${items.length} ${name}`;
  return [
    shown,
    last > 0 &&
      h("div.pager", { key: name }, range, turn(page - 1, "Previous", "‹"), turn(page + 1, "Next", "›")),
  ];
}

/** A paged table. A column is `[heading, cell(item), class]`; narrow screens show the headings beside the cells. */
export function table(name, items, { label = name, id = name, size, key, columns }) {
  const [shown, pager] = paged(name, items, size, id);
  const row = (item) =>
    h(
      "tr",
      { key: key(item) },
      columns.map(([heading, cell, kind]) => h("td", { class: kind, "data-label": heading }, cell(item))),
    );
  return [
    h(
      `table.${name}`,
      { "aria-label": label },
      h(
        "thead",
        h(
          "tr",
          columns.map(([heading, , kind]) => h("th", { scope: "col", class: kind }, heading)),
        ),
      ),
      h("tbody", shown.map(row)),
    ),
    pager,
  ];
}

/** The same order, but with those first that need a look: they must not hide on a later page. */
export function unwellFirst(items, tone) {
  const rank = (item) => ["bad", "warning", "unknown", "info", "good"].indexOf(tone(item));
  return items.toSorted((one, other) => rank(one) - rank(other));
}
