import { rangePicker, topicMetrics, usageGrid, usageRanges } from "../lib/charts.js";
import { checkbox, pager, search, tabs } from "../lib/controls.js";
import { actionButton } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { bytes, count, groupLag, time, unknown } from "../lib/format.js";
import { badge, card, clip, groupLink, heading, inline, link, muted, nodeLink, replicationBadge, stats, table, topicLink } from "../lib/ui.js";
import { configPanel } from "./configs.js";
import { produceRecord } from "./produce.js";
import { recordPanel } from "./records.js";
import { createTopic, deleteTopic, editConfig, topicPath, undeleteTopic } from "./topic_actions.js";
/** @import { View } from "../lib/view.js" */

/** @param {View} view */
export function topicsPage(view) {
  return [
    heading("Topics", "Select a topic to browse its records.", checkbox(view, "internal", "Show internal topics"),
      view.session.describeCluster && checkbox(view, "trash", "Show the trash"), search(view, "Search topics"),
      actionButton(view, "Create topic", () => createTopic(view))),
    view.region(async (get) => {
      if (view.params.trash === "true") return trashCard(view, await get("trash", view.params));
      /** @type {API.Page<API.Topic>} */
      const page = await get("topics", view.params);
      const ifEmpty = view.params.search ? "No topics match." : ["No topics. Create one with ", h("code", {}, "pawl topic create NAME"), "."];
      return card("", table(page.items, ifEmpty, [
        ["Name", (t) => inline(clip(topicLink(t.name)), t.internal && badge("internal"), t.remoteBytes !== undefined && badge("tiered"),
          t.writeQuorum !== undefined && badge(`commits on ${t.writeQuorum}`))],
        ["Status", replicationBadge],
        ["Partitions", (t) => count(t.partitions), "number"],
        ["Replicas", (t) => t.replicationFactor, "number"],
        ["Records", (t) => count(t.records), "number"],
        ["Size", (t) => bytes(t.sizeBytes), "number"],
      ]), pager(view, page));
    }),
  ];
}

const emptyTrash = "No deleted topics. The trash keeps them only if pawl.trash.retention.ms is set.";

/** @type {(view: View, page: API.Page<API.DeletedTopic>) => HTMLElement} */
const trashCard = (view, page) => card("", table(page.items, view.params.search ? "No topics match." : emptyTrash, [
  ["Name", (t) => clip(t.name)],
  ["Partitions", (t) => count(t.partitions), "number"],
  ["Deleted", (t) => (t.deletedAt ? time(t.deletedAt) : unknown)],
  ["Expires", (t) => (t.deletedAt ? time(t.deletedAt + t.keepMs) : unknown)],
  ["", (t) => actionButton(view, "Undelete", () => undeleteTopic(view, t)), "number"],
]), pager(view, page));

/** @param {View} view */
export function topicPage(view) {
  const name = view.params.name ?? "";
  const path = topicPath(name);
  /** @type {string | undefined} */
  let id;
  const actions = [
    actionButton(view, "Produce record", () => produceRecord(view, { name, id })),
    actionButton(view, "Delete topic", () => deleteTopic(view, { name, id })),
  ].filter((action) => action !== false);
  actions.forEach((action) => (action.disabled = true)); // until the id is known
  return [
    heading(name, link("topics", {}, "← All topics"), actions),
    view.region(async (get) => {
      /** @type {API.Topic} */
      const topic = await get(path);
      id = topic.id;
      actions.forEach((action) => (action.disabled = false));
      return stats(
        ["Status", replicationBadge(topic)],
        ["Partitions", count(topic.partitions)],
        ["Replication factor", topic.writeQuorum ? `${topic.replicationFactor}, commits on ${topic.writeQuorum}` : topic.replicationFactor],
        ["Records (estimate)", count(topic.records)],
        ["Size", topic.remoteBytes === undefined ? bytes(topic.sizeBytes) : `${bytes(topic.sizeBytes)} local, ${bytes(topic.remoteBytes)} remote`],
      );
    }),
    tabs(view, { name }, {
      Records: () => recordPanel(view, `${path}/records`),
      Partitions: () => partitionPanel(view, name, `${path}/partitions`),
      Consumers: () => consumerPanel(view, `${path}/groups`),
      Charts: () => [h("div", "toolbar", rangePicker(view, usageRanges)), usageGrid(view, topicMetrics, `${path}/series`, "group")],
      Configuration: () => configPanel(view, `${path}/configs`, (config) => editConfig(view, { name, id }, config)),
    }),
  ];
}

/** @type {(view: View, path: string) => HTMLElement[]} */
const consumerPanel = (view, path) => [h("div", "toolbar", search(view, "Search groups")), view.region(async (get) => {
  /** @type {API.Page<API.TopicGroup>} */
  const page = await get(path, { page: view.params.page, search: view.params.search });
  return card("", table(page.items, view.params.search ? "No groups match." : "No group has members or offsets in this topic.", [
    ["Group", (g) => clip(groupLink(g.id))],
    ["Lag in this topic", (g) => groupLag(g), "number"],
    ["State", (g) => badge(g.state)],
    ["Protocol", (g) => g.type],
    ["Consumers", (g) => count(g.memberCount), "number"],
    ["Client ids", (g) => (g.clients.length ? clip(g.clients.join(", ")) : muted("none"))],
  ]), pager(view, page));
})];

/** @type {(partition: API.Partition, id: number) => HTMLElement} */
function replicaBadge({ isr, offlineReplicas }, id) {
  if (offlineReplicas.includes(id)) return badge(`${id} offline`, "critical");
  return isr.includes(id) ? badge(String(id), "good") : badge(`${id} out of sync`, "critical");
}

/** @type {[string, (partition: API.Partition) => string, "number"][]} */
const remoteColumns = [
  ["Local start", (p) => count(p.remote?.localStartOffset ?? null), "number"],
  ["Uploaded end", (p) => count(p.remote?.uploadedEndOffset ?? null), "number"],
  ["Remote size", (p) => bytes(p.remote?.sizeBytes ?? null), "number"],
];

/** @type {(view: View, name: string, path: string) => HTMLElement} */
const partitionPanel = (view, name, path) => view.region(async (get) => {
  /** @type {API.Page<API.Partition>} */
  const page = await get(path, { page: view.params.page });
  return card("", table(page.items, "This page has no partitions.", [
    ["Partition", (p) => link("topic", { name, partition: p.partition }, String(p.partition))],
    ["Leader", (p) => nodeLink(p.leader)],
    ["Replicas", (p) => inline(p.replicas.map((id) => replicaBadge(p, id)))],
    ["Leader epoch", (p) => p.leaderEpoch, "number"],
    ["Start offset", (p) => count(p.startOffset), "number"],
    ["End offset", (p) => count(p.endOffset), "number"],
    ["Size", (p) => bytes(p.sizeBytes), "number"],
    ...(page.items.some((p) => p.remote) ? remoteColumns : []),
  ]), pager(view, page));
});
