// One address or node in a dialog. It is fetched while the dialog is open, and only then.

import { tone as addressTone } from "./addresses.js";
import { h, render } from "./dom.js";
import { words } from "./format.js";
import { empty, prose, state, subjectButton, table, word } from "./parts.js";
import { tone as nodeTone } from "./ring.js";
import { finding } from "./verdict.js";
import { filterBy, inspect, view } from "./view.js";

const ANSWER_MS = 10000;
const SUBJECTS = { Address: "address", Node: "node" };
const TONES = { address: addressTone, node: nodeTone };

const dialog = document.getElementById("details");
// The last answer on `subject`. `failed`: the question after it got none.
let known = { subject: null };
let outdated = null;

// The event comes late, perhaps after another subject was chosen.
dialog.addEventListener("close", () => dialog.open || inspect(null));
// Only the backdrop and the border are the dialog itself.
dialog.addEventListener("mousedown", (event) => event.target === dialog && inspect(null));

/** Show the chosen subject, if any. `notice` says why the page does not show the present. */
export function details(notice) {
  outdated = notice;
  if (view.subject !== known.subject) {
    known = { subject: view.subject };
    if (view.subject) follow(known);
  }
  draw();
}

async function follow(asked) {
  const query = new URLSearchParams({ [asked.subject.kind]: asked.subject.name });
  while (asked === known) {
    if (!document.hidden) {
      try {
        const response = await fetch(`details?${query}`, { signal: AbortSignal.timeout(ANSWER_MS) });
        Object.assign(asked, { answer: await response.json(), failed: false });
      } catch {
        asked.failed = true;
      }
      draw();
    }
    await new Promise((resolve) => setTimeout(resolve, 1000 * (asked.answer?.again_s ?? 1)));
  }
}

function draw() {
  const { subject, answer, failed } = known;
  if (!subject) return dialog.open && dialog.close();
  const { kind, name } = subject;
  const warning = outdated ?? (failed && prose("`vipring ui` does not answer."));
  const filter = () => {
    inspect(null);
    filterBy(name);
  };
  const focused = dialog.contains(document.activeElement);
  render(
    dialog,
    h(
      "div.title",
      h("h2", { id: "details-title" }, h("span.quiet", kind === "node" ? "Node " : "Address "), name),
      answer?.state && state(TONES[kind](answer), words(answer.state)),
      h(
        "div.actions",
        h("button", { onclick: filter }, "Filter the page"),
        h("button", { id: "details-close", autofocus: true, onclick: () => inspect(null) }, "Close"),
      ),
    ),
    warning && h("p.lines", state("warning", "Outdated"), " ", warning),
    !answer ? empty("Asking …") : answer.state ? content(answer) : empty(`No such ${kind} is known now.`),
  );
  if (!dialog.open) dialog.showModal();
  // The button that led to another subject is gone.
  else if (focused && !dialog.contains(document.activeElement)) document.getElementById("details-close").focus();
}

function content({ reason, facts, findings, sections, command }) {
  return [
    reason && h("p.lines", reason),
    h(
      "dl.facts",
      Object.entries(facts).map(([name, value]) => h("div", { key: name }, h("dt", name), h("dd", value))),
    ),
    findings.length > 0 && [h("h3", "Findings"), h("ul", findings.map((each) => finding(each, "h4")))],
    sections.map(section),
    command && h("p.footnote", "In a terminal: ", prose(command)),
  ];
}

function section({ title, lines, columns, rows }) {
  const cell = (heading, text) =>
    SUBJECTS[heading] ? subjectButton(SUBJECTS[heading], text) : text.includes(" ") ? text : word(text);
  return h(
    "div.part",
    { key: title },
    h("h3", title),
    lines.map((line) => h("p.lines", line)),
    rows.length > 0 &&
      table("rows", rows, {
        label: title,
        size: 10,
        key: (row) => row.slice(0, 2).join(" "),
        columns: columns.map((heading, place) => [heading, (row) => cell(heading, row[place])]),
      }),
  );
}
