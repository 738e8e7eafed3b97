import { input, pager, search, select } from "../lib/controls.js";
import { sentence, time } from "../lib/format.js";
import { badge, card, clip, heading, muted, resourceLinks, table } from "../lib/ui.js";
/** @import { View } from "../lib/view.js" */

const kinds = ["alert", "controller", "node", "topic", "leader", "isr", "reassignment", "rebalance"];

/** @param {View} view */
export function eventsPage(view) {
  const options = { "": "All kinds", ...Object.fromEntries(kinds.map((kind) => [kind, kind === "isr" ? "ISR" : sentence(kind)])) };
  return [
    heading("Events", "The cluster's timeline of the last 30 days.",
      muted("Before"), input(view, "until", { type: "datetime-local", ariaLabel: "Before" }), select(view, "kind", "Kind", options), search(view, "Search events")),
    view.region(async (get) => {
      const { until, ...params } = view.params;
      /** @type {API.Page<API.Event>} */
      const page = await get("events", { ...params, to: until && Date.parse(until) });
      return card("", table(page.items, "No events match.", [
        ["Time", (e) => muted(time(e.at)), "timeline"],
        ["Kind", (e) => badge(e.kind, e.kind === "alert" ? "warning" : undefined)],
        ["Subject", (e) => clip(resourceLinks(e))],
        ["Event", (e) => e.text, "wrap"],
      ]), pager(view, page));
    }),
  ];
}
