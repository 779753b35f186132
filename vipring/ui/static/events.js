// The timeline's events as a list. Those of single addresses come from the server, as `vipring timeline` words them.

import { h } from "./dom.js";
import { moment } from "./format.js";
import { ask } from "./news.js";
import { paged } from "./parts.js";

// A death and the node's return make about ten lines, which should be read together.
const PAGE_SIZE = 15;
const MOST_ADDRESSES = 50;

let known = { query: "", lines: null };
let asking = false;
let listener = () => {};

export function onEvents(arrived) {
  listener = arrived;
}

/** The events of a few addresses, or null until they are known. They are fetched once for each `revision`. */
export function eventsOf(addresses, revision) {
  if (!addresses.length || addresses.length > MOST_ADDRESSES) return null;
  const query = String(new URLSearchParams(addresses.map((address) => ["address", address])));
  if (!asking && (known.query !== query || known.revision !== revision)) fetchEvents(query, revision);
  return known.query === query ? known.lines : null;
}

async function fetchEvents(query, revision) {
  asking = true;
  const lines = await ask(`events?${query}`);
  known = { query, revision, lines: lines ?? (known.query === query ? known.lines : null) };
  asking = false;
  listener();
}

/** A paged list of events, the latest first. */
export function eventList(lines, id = "events") {
  const [shown, pager] = paged("events", lines.toReversed(), PAGE_SIZE, id);
  const row = ({ at, kind, text, detail, waits }) =>
    h(
      "li",
      { key: text.split(/[:;]/)[0], "data-kind": kind },
      h("time", moment(at)),
      h("span", h("span", text), [detail, ...waits].map((line) => line && h("small", line))),
    );
  return [h("ol.events", shown.map(row)), pager];
}
