// The BGP sessions of all nodes.

import { h } from "./dom.js";
import { filtered } from "./filter.js";
import { byName, since } from "./format.js";
import { empty, filterButton, state, subjectButton, table, title, unwellFirst } from "./parts.js";

const tone = (session) => (session.state === "established" ? "good" : "bad");

export function sessions({ peers, taken }) {
  const all = peers.flatMap(({ peer, asn, sessions }) =>
    sessions.map((session) => ({ ...session, peer, asn })).sort((one, other) => byName(one.node, other.node)),
  );
  if (!all.length) return null;
  const established = peers.reduce((sum, peer) => sum + peer.established, 0);
  const rows = filtered(all, (session) => [session.peer, session.node, session.state]);
  const columns = [
    ["Peer", (session) => filterButton(session.peer), "address"],
    ["AS", (session) => session.asn, "word"],
    ["Node", (session) => subjectButton("node", session.node)],
    [
      "State",
      (session) => [state(tone(session), session.state), session.error && h("small", session.error)],
      "condition",
    ],
    ["BFD", (session) => session.bfd, "word"],
    ["Routes", (session) => session.routes, "number"],
    ["Age", (session) => since(session.since, taken), "number"],
  ];
  return [
    title("sessions", "BGP sessions", h("span.quiet", `${established} of ${all.length} established`)),
    rows.length
      ? table("sessions", unwellFirst(rows, tone), {
          size: 8,
          key: ({ peer, node }) => `${peer} ${node}`,
          columns,
        })
      : empty("No session matches the filter."),
  ];
}
