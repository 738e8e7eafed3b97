import { button, checkbox, field, input, select } from "../lib/controls.js";
import { fill, h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { badge, card, empty, inline, muted } from "../lib/ui.js";
import { recordHead, recordRows } from "./record.js";
/** @import { View } from "../lib/view.js" */

const tailIntervalMs = 1000;
const maxTailRecords = 200;

/** @param {View} view */
function toolbar(view) {
  const from = select(view, "from", "Start from", { "": "Newest", oldest: "Oldest", offset: "Offset", time: "Time", live: "Live tail" });
  const offset = field("Offset", input(view, "offset", { type: "number", min: "0", placeholder: "0" }));
  const time = field("Local time", input(view, "time", { type: "datetime-local", step: "1" }));
  const showFields = () => {
    offset.hidden = from.value !== "offset";
    time.hidden = from.value !== "time";
  };
  from.addEventListener("change", showFields);
  showFields();
  return h("div", "toolbar",
    field("Start from", from), offset, time,
    field("Partition", input(view, "partition", { type: "number", min: "0", placeholder: "All" })),
    field("Key or value contains", input(view, "contains", { type: "search" })),
    field("Filter by field", input(view, "where", { type: "search", placeholder: "status=paid && total>100", spellcheck: false,
      title: "A field, one of = != < <= > >= ~ (contains), and a value. Fields may start with key. or header." })),
    checkbox(view, "uncommitted", "Include open and aborted transactions"),
    button("Refresh", () => view.update({})));
}

/** @param {View} view */
function queryOf({ params: { from, offset, time, partition, contains, where, uncommitted, after, before } }) {
  const startsAtNewest = !from || from === "live";
  const shared = { partition, contains, committed: uncommitted && "false", where };
  if (after || before) return { ...shared, after, before, order: before ? "newest" : "oldest" };
  return {
    ...shared,
    order: startsAtNewest ? "newest" : "oldest",
    offset: from === "offset" ? offset : undefined,
    time: from === "time" && time ? Date.parse(time) : undefined,
  };
}

/**
 * @param {View} view
 * @param {string} path of the endpoint
 */
export function recordPanel(view, path) {
  const head = recordHead();
  const rows = h("table", "records");
  const placeholder = empty();
  const footer = h("footer", "pager");
  const tailStatus = h("div", "verdict");
  const panel = card("", tailStatus, h("div", "scroll", rows), placeholder, footer);
  const isLive = () => view.params.from === "live";
  let tailCursor = "";

  /** @param {API.RecordPage} page */
  function showPage(page) {
    const backward = queryOf(view).order === "newest";
    const records = backward === !view.params.from ? page.records : page.records.toReversed();
    fill(rows, head, records.map((record) => recordRows(view, path, record)));
    fill(placeholder, !records.length && (page.more ? "No match in the records read so far. Continue on the next page." : "No records in this range."));
    fill(footer, muted(plural(records.length, "record")), inline(
      button("Older", () => view.update({ before: page.start }), backward && !page.more),
      button("Newer", () => view.update({ after: page.end }))));
  }

  /** @param {API.RecordPage} page */
  function extendTail(page) {
    head.after(...page.records.map((record) => recordRows(view, path, record)));
    [...rows.tBodies].slice(maxTailRecords).forEach((body) => body.remove());
    fill(placeholder, !rows.tBodies.length && "Waiting for records.");
    fill(tailStatus, badge("live", "good"), muted(tailCursor && page.more ? "Skipping records to keep up." : "", " Expand a record to pause."));
    tailCursor = page.end;
  }

  return [toolbar(view), view.region(async (get, periodic) => {
    if (!periodic) tailCursor = "";
    if (tailCursor && rows.querySelector("[aria-expanded=true]")) {
      fill(tailStatus, badge("paused", "warning"), muted("Collapse the record to continue."));
      return panel;
    }
    /** @type {API.RecordPage} */
    const page = await get(path, { ...queryOf(view), ...(tailCursor && { after: tailCursor }) });
    if (!tailCursor) fill(rows, head);
    footer.hidden = isLive();
    tailStatus.hidden = !isLive();
    if (isLive()) extendTail(page);
    else showPage(page);
    return panel;
  }, () => (isLive() ? tailIntervalMs : 0))];
}
