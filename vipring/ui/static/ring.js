// The ring as a picture, and its speakers, controllers and reporters as tables.

import { h } from "./dom.js";
import { filtered } from "./filter.js";
import { byName, few, words } from "./format.js";
import { shape, state, subjectButton, table, title, unwellFirst, word } from "./parts.js";
import { inspect, view } from "./view.js";

const TONES = {
  ready: "good",
  leader: "good",
  standby: "good",
  maintenance: "info",
  starting: "info",
  metallb: "info",
  notReady: "warning",
  silent: "warning",
  blocked: "warning",
  down: "bad",
  absent: "bad",
};
const RADIUS = 84;
// Up to so many nodes, the picture has room for all names and all heartbeats.
const ROOMY = 12;
// A smaller dot would be invisible. In a large cluster the dots overlap and form a band.
const SMALLEST = 3;

export const tone = (row) => TONES[row.state] ?? "unknown";
// The findings give the reason in full.
const condition = (row) => h("span", { title: row.reason }, state(tone(row), words(row.state)));

export function ring(overview) {
  if (!overview.speakers.length) return null;
  const speakers = overview.speakers.toSorted((one, other) => byName(one.node, other.node));
  const matching = filtered(speakers, (speaker) => [speaker.node]);
  const versions = [...new Set(speakers.map((speaker) => speaker.version).filter(Boolean))];
  return [
    title("ring", "Ring", versions.length > 0 && h("span.quiet", `version ${few(versions)}`)),
    picture(speakers),
    table("speakers", unwellFirst(matching.length ? matching : speakers, tone), {
      size: 14,
      key: (speaker) => speaker.node,
      columns: [
        ["Speaker", (speaker) => subjectButton("node", speaker.node)],
        ["State", condition],
        ["Owns", (speaker) => speaker.addresses, "number"],
        [
          "RTT",
          (speaker) =>
            speaker.ring === "alive" && speaker.rtt_ms != null && `${speaker.rtt_ms.toFixed(1)} ms`,
          "number",
        ],
      ],
    }),
    replicas("controllers", "Controller on", overview.controllers),
    replicas("reporters", "Reporter on", overview.reporters),
  ];
}

function replicas(name, heading, rows) {
  const columns = [
    [heading, (row) => word(row.node || row.pod)],
    ["State", condition],
  ];
  return rows.length > 0 && table(name, rows, { size: 4, key: (row) => row.pod, columns });
}

function picture(speakers) {
  const roomy = speakers.length <= ROOMY;
  const angles = new Map(speakers.map(({ node }, index) => [node, (2 * Math.PI * index) / speakers.length]));
  const place = (node, radius = RADIUS) => [
    radius * Math.sin(angles.get(node)),
    -radius * Math.cos(angles.get(node)),
  ];
  const notable = (speaker) => roomy || tone(speaker) !== "good" || speaker.node === view.filter;
  const alive = new Set(
    speakers.filter((speaker) => speaker.ring === "alive").map((speaker) => speaker.node),
  );
  const off = speakers.every((speaker) => speaker.ring === "off");

  const heartbeats = (speaker) =>
    speaker.watchers
      .filter((watcher) => alive.has(watcher) && alive.has(speaker.node))
      .map((watcher) => h("path.heartbeat", { d: `M${place(watcher)}L${place(speaker.node)}` }));

  const member = (speaker) => {
    const size = roomy
      ? 22
      : notable(speaker)
        ? 16
        : Math.max(SMALLEST, Math.min(12, (1.5 * Math.PI * RADIUS) / speakers.length));
    const [x, y] = place(speaker.node);
    const transform = `translate(${x - size / 2} ${y - size / 2}) scale(${size / 16})`;
    return h(
      `g.member.icon.${tone(speaker)}`,
      { key: speaker.node, transform, onclick: () => inspect({ kind: "node", name: speaker.node }) },
      h("title", `${speaker.node}: ${words(speaker.state)}`),
      size < 12 ? shape("good")[0] : shape(tone(speaker)),
    );
  };

  // A name is left out where it would cover another one. The table has them all.
  const taken = [];
  const label = ({ node }) => {
    const [x, y] = place(node, RADIUS + (roomy ? 19 : 16));
    const middle = Math.abs(x) < 8;
    if (taken.some(([u, v]) => Math.abs(v - y) < 13 && (u * x > 0 || middle || Math.abs(u) < 8))) return null;
    taken.push([x, y]);
    const anchor = middle ? "middle" : x > 0 ? "start" : "end";
    return h(
      "text",
      { key: node, x, y: y + 4 + (middle ? Math.sign(y) * 2 : 0), "text-anchor": anchor },
      shortened(node),
    );
  };

  const summary = off ? "The ring is off" : `${alive.size} of ${speakers.length} members are alive`;
  return h(
    "figure",
    h(
      "svg",
      { viewBox: "-180 -118 360 236", role: "img", "aria-label": summary },
      h("circle.orbit", { r: RADIUS }),
      h("g", speakers.filter((speaker) => roomy || speaker.node === view.filter).map(heartbeats)),
      h("circle.hub", { r: 36 }),
      h("text.count", { y: 3, "text-anchor": "middle" }, off ? "off" : `${alive.size}/${speakers.length}`),
      h("text.unit", { y: 19, "text-anchor": "middle" }, off ? "" : "alive"),
      h("g", unwellFirst(speakers, tone).toReversed().map(member)),
      h("g", unwellFirst(speakers.filter(notable), tone).map(label)),
    ),
    h("figcaption", roomy ? "Lines are heartbeats." : "Filter by a node to see its heartbeats."),
  );
}

/** Names of nodes tend to differ at the end of their first label. */
function shortened(node) {
  const [host] = node.split(/\.(?=\D)/);
  return host.length > 11 ? `…${host.slice(-10)}` : host;
}
