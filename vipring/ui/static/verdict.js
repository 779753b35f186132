// The verdict and the findings.

import { h } from "./dom.js";
import { entrancesOf } from "./filter.js";
import { few, localised } from "./format.js";
import { icon, paged, prose, state } from "./parts.js";

const VERDICTS = { well: "good", atRisk: "warning", affected: "bad" };
const SEVERITIES = { error: "bad", warning: "warning", note: "info" };

export function verdict(overview, outdated, step) {
  if (!overview)
    return [
      h("h1", icon("unknown"), outdated ? "The cluster's state is unknown" : "Asking the cluster …"),
      !outdated && step && h("p.quiet", step),
    ];
  const tone = (!outdated && VERDICTS[overview.verdict]) || "unknown";
  return h(
    "h1",
    { "data-verdict": overview.verdict },
    icon(tone),
    h("span", outdated && "Last known: ", overview.summary),
  );
}

export function findings(overview) {
  const [shown, pager] = paged("findings", overview.findings, 5);
  return shown.length > 0 && h("section", { "aria-label": "Findings" }, h("ul", shown.map((each) => finding(each, "h2"))), pager);
}

/** A Service behind an ingress controller has no address of its own, so the name alone leads nowhere. */
function located(service) {
  const entrances = entrancesOf(service);
  return entrances ? `${service} (behind ${few(entrances) || "an ingress controller"})` : service;
}

export function finding({ id, severity, object, cause, remedy, manual, services }, heading) {
  return h(
    `li.finding.${SEVERITIES[severity]}`,
    { key: `${id} ${object}` },
    h("div", h(heading, id), h("p", state(SEVERITIES[severity], severity), h("span.object", object))),
    h(
      "dl",
      h("dt", "Cause"),
      h("dd", localised(cause)),
      h("dt", "Remedy"),
      h("dd", prose(localised(remedy))),
      services.length > 0 && [h("dt", "Services"), h("dd", few(services.map(located), 6))],
      h("dt", "Manual"),
      h("dd", prose(manual)),
    ),
  );
}
