import { checkbox, search } from "../lib/controls.js";
import { actionButton } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { settingWithUnit, unknown } from "../lib/format.js";
import { badge, card, muted, table } from "../lib/ui.js";
/** @import { View } from "../lib/view.js" */

/** @param {API.Config} config */
const isSet = (config) => config.source !== "DEFAULT_CONFIG";

/** @param {API.Config} config */
function valueCell({ name, value, sensitive }) {
  if (sensitive || !value) return muted(sensitive ? "hidden" : unknown);
  const formatted = settingWithUnit(name, value);
  return [h("span", "mono", value), formatted && h("p", "muted", formatted)];
}

/**
 * @param {View} view
 * @param {string} path of the endpoint
 * @param {(config: API.Config) => void} [edit] if the settings can be changed here
 */
export function configPanel(view, path, edit) {
  return [
    h("div", "toolbar", search(view, "Search settings"), checkbox(view, "set", "Hide defaults")),
    view.region(async (get) => {
      /** @type {API.Config[]} */
      const configs = await get(path);
      const shown = configs.filter((c) => c.name.includes(view.params.search?.toLowerCase() ?? "") && (isSet(c) || !view.params.set));
      return card("", configTable(view, shown, edit));
    }, () => 0),
  ];
}

/** @type {(view: View, configs: API.Config[], edit?: (config: API.Config) => void) => HTMLElement} */
export function configTable(view, configs, edit) {
  return table(configs.toSorted((a, b) => Number(isSet(b)) - Number(isSet(a))), "No settings match.", [
    ["Setting", (c) => [h("strong", {}, c.name), h("p", "muted", c.doc)], "wrap"],
    ["Value", (c) => h("div", "editable", h("div", {}, valueCell(c)), edit && actionButton(view, "Edit", () => edit(c))), "wrap"],
    ["Source", (c) => badge(c.source.replace("_CONFIG", "").replaceAll("_", " ").toLowerCase(), isSet(c) ? "info" : "")],
  ]);
}
