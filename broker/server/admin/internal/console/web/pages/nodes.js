import { chartGrid, nodeMetrics, rangePicker } from "../lib/charts.js";
import { tabs } from "../lib/controls.js";
import { h } from "../lib/dom.js";
import { bytes, count, unknown } from "../lib/format.js";
import { badge, card, clip, empty, heading, inline, link, meter, muted, nodeLink, stats, table } from "../lib/ui.js";
import { configPanel } from "./configs.js";
/** @import { View } from "../lib/view.js" */

/** @param {API.Node} node */
const quorumRole = (node) => badge(node.controller ? "controller" : node.voter ? "voter" : "observer");

/**
 * Warns of single data directories, which the node's own state does not cover.
 * @param {API.Node} node
 */
function dirBadges({ logDirs }) {
  return logDirs.length > 1 && ["offline", "stalled", "full"].map((state) => {
    const affected = logDirs.filter((d) => d.state === state).length;
    return affected > 0 && badge(`${affected} of ${logDirs.length} directories ${state}`, "critical");
  });
}

/** @param {API.LogDir[]} dirs */
const dirTable = (dirs) => card("Data directories", table(dirs, "", [
  ["Path", (d) => clip(d.path)],
  ["State", (d) => [badge(d.state), d.failure && clip(muted(d.failure))]],
  ["Replicas", (d) => count(d.replicas), "number"],
  ["Moving in", (d) => count(d.futureReplicas), "number"],
  ["Log size", (d) => bytes(d.logBytes), "number"],
  ["Disk", (d) => diskMeter(d.totalBytes, d.usableBytes)],
]));

/**
 * @param {number | null} total
 * @param {number | null} usable
 */
function diskMeter(total, usable) {
  if (total === null || usable === null) return unknown;
  return meter(total - usable, total, `${bytes(usable)} free of ${bytes(total)}`, usable < total * 0.15 ? "critical" : "");
}

/** @param {View} view */
export function nodeTable(view) {
  return view.region(async (get) => {
    /** @type {API.Node[]} */
    const nodes = await get("nodes");
    return card("", table(nodes, "No node has registered yet.", [
      ["Node", (n) => nodeLink(n.id)],
      ["State", (n) => inline(badge(n.state), quorumRole(n), dirBadges(n))],
      ["Address", (n) => n.address || unknown],
      ["Rack", (n) => n.rack || unknown],
      ["Leaders", (n) => count(n.leaders), "number"],
      ["Replicas", (n) => count(n.replicas), "number"],
      ["Log size", (n) => bytes(n.logBytes), "number"],
      ["Disk", (n) => diskMeter(n.diskTotalBytes, n.diskUsableBytes)],
    ]));
  });
}

/** @param {View} view */
export const nodesPage = (view) => [heading("Nodes", "Select a node for its charts and configuration."), nodeTable(view)];

/** @param {View} view */
export function nodePage(view) {
  const id = Number(view.params.id);
  return [
    heading(`Node ${id}`, link("nodes", {}, "← All nodes")),
    view.region(async (get) => {
      /** @type {API.Node[]} */
      const nodes = await get("nodes");
      const node = nodes.find((n) => n.id === id);
      if (!node) return card("", empty("This node is not registered."));
      const summary = stats(
        ["State", inline(badge(node.state), quorumRole(node))],
        ["Address", node.address || unknown],
        ["Leaders", count(node.leaders)],
        ["Replicas", count(node.replicas)],
        ["Log size", bytes(node.logBytes)],
        ["Usable space", bytes(node.diskUsableBytes)],
      );
      return node.logDirs.length > 1 ? h("div", "stack", summary, dirTable(node.logDirs)) : summary;
    }),
    tabs(view, { id: String(id) }, {
      Charts: () => [h("div", "toolbar", rangePicker(view)), chartGrid(view, nodeMetrics, id)],
      Configuration: () => configPanel(view, `nodes/${id}/configs`),
    }),
  ];
}
