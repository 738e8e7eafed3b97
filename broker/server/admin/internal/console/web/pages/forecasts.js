import { checkbox, pager } from "../lib/controls.js";
import { h } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { badge, card, empty, heading, inline, resourceLinks } from "../lib/ui.js";
import { facts, withCommands } from "./alerts.js";
/** @import { View } from "../lib/view.js" */

/** @param {API.Forecast} f */
function forecastCard(f) {
  return h("article", "card problem forecast",
    h("header", {}, inline(badge(f.kind), f.firing ? badge("warning") : badge("no warning", "good")), resourceLinks(f)),
    h("strong", {}, sentence(f.cause)),
    facts(f.evidence.map((e) => [sentence(e.name), e.value])),
    f.firing && h("p", "notice warning", withCommands(sentence(f.nextStep))));
}

/** @param {View} view */
export function forecastsPage(view) {
  return [
    heading("Forecasts", "What each node predicts from its own history and its peers.", checkbox(view, "firing", "Only warnings")),
    view.region(async (get) => {
      /** @type {API.Page<API.Forecast>} */
      const page = await get("forecasts", view.params);
      if (!page.total) return card("", empty(view.params.firing ? "No failure is predicted." : "The nodes do not have enough history for forecasts yet."));
      return [h("div", "grid", page.items.map(forecastCard)), pager(view, page)];
    }),
  ];
}
