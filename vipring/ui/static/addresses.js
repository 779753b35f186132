// The addresses, and their pools.

import { h } from "./dom.js";
import { byName, count, few, since } from "./format.js";
import { empty, filterButton, paged, state, subjectButton, table, title, unwellFirst, word } from "./parts.js";
import { filtered, view } from "./view.js";

const TONES = { announced: "good", moving: "warning", conflict: "bad", unannounced: "bad" };
const PROTOCOLS = { layer2: "layer 2", bgp: "BGP", "layer2+bgp": "layer 2, BGP" };

export const tone = (row) => TONES[row.state] ?? "unknown";

export function addresses(overview) {
  const nodes = (row) => [row.owner, ...row.nodes, ...Object.keys(row.shares)];
  const names = (row) => [row.address, ...row.services, row.pool, ...nodes(row), row.protocol, row.state];
  const rows = filtered(overview.addresses, names);
  if (!rows.length) return empty(`No address matches “${view.filter}”. Esc clears the filter.`);
  return table("addresses", unwellFirst(rows, tone), {
    size: 12,
    key: (row) => row.address,
    columns: [
      ["Address", (row) => subjectButton("address", row.address), "address"],
      ["Service", (row) => few(row.services, 2), "wide"],
      [
        "State",
        (row) => [state(tone(row), row.state), row.reason && h("small", row.reason), spread(row)],
        "condition",
      ],
      ["Owner", owner],
      ["Successor", (row) => row.successor && subjectButton("node", row.successor)],
      ["Pool", (row) => word(row.pool)],
      ["Protocol", (row) => PROTOCOLS[row.protocol], "word"],
      ["Age", (row) => since(row.since, overview.taken), "number"],
    ],
  });
}

/** Each node's share of the new connections to a spread address. */
function spread({ shares }) {
  const nodes = Object.keys(shares).sort(byName);
  const percent = (node) => `${(100 * shares[node]).toFixed(nodes.length > 10 ? 1 : 0)} %`;
  const share = (node) => h("li", { key: node }, word(node), " ", h("span.word", percent(node)));
  return (
    nodes.length > 0 &&
    h("details", h("summary", `spread over ${count(nodes.length, "node")}`), h("ul", nodes.map(share)))
  );
}

function owner(row) {
  const routed =
    row.node_count > 0 && h("span", { title: row.nodes.join(", ") }, count(row.node_count, "node"));
  return [row.owner && subjectButton("node", row.owner), row.owner && routed && " and ", routed];
}

export function pools(overview) {
  const isFull = ({ used, capacity }) => capacity > 0 && used >= capacity;
  const fullFirst = unwellFirst(overview.pools, (each) => (isFull(each) ? "warning" : "good"));
  const [shown, pager] = paged("pools", fullFirst, 6);
  const pool = ({ name, used, capacity }) => {
    const full = isFull({ used, capacity });
    return h(
      "li",
      { key: name, class: full ? "full" : null },
      filterButton(name),
      full && state("warning", "full"),
      h("span.quiet", `${used} of ${capacity > 1e9 ? capacity.toExponential(1) : capacity} used`),
      h("span.bar", h("span", { style: `width:${capacity ? (100 * used) / capacity : 0}%` })),
    );
  };
  return shown.length > 0 && [title("pools", "Pools"), h("ul", shown.map(pool)), pager];
}
