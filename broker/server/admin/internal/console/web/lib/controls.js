// Controls that are bound to a parameter of the view.
import { h } from "./dom.js";
import { count } from "./format.js";
import { inline, link, muted } from "./ui.js";
/** @import { Content } from "./dom.js" */
/** @import { View } from "./view.js" */

const typingPauseMs = 250;

/** @type {(label: string, onclick: () => void, disabled?: boolean) => HTMLButtonElement} */
export const button = (label, onclick, disabled = false) => h("button", { type: "button", onclick, disabled }, label);

/** @type {(label: string, control: Content) => HTMLElement} */
export const field = (label, control) => h("label", "field", h("span", {}, label), control);

/** @type {(view: View, name: string, properties: Partial<HTMLInputElement>) => HTMLInputElement} */
export const input = (view, name, properties) => {
  let timer = 0;
  const element = h("input", { ...properties, name, value: view.params[name] ?? "" });
  element.oninput = () => {
    clearTimeout(timer);
    timer = window.setTimeout(() => view.update({ [name]: element.value || undefined }), typingPauseMs);
  };
  return element;
};

/** @type {(view: View, placeholder: string) => HTMLElement} */
export const search = (view, placeholder) => input(view, "search", { type: "search", placeholder, ariaLabel: placeholder });

/** @type {(view: View, name: string, label: string) => HTMLElement} */
export const checkbox = (view, name, label) => {
  const box = h("input", { type: "checkbox", checked: view.params[name] === "true" });
  box.onchange = () => view.update({ [name]: box.checked ? "true" : undefined });
  return h("label", "checkbox", box, label);
};

/** @type {(view: View, name: string, label: string, options: Record<string, string>) => HTMLSelectElement} */
export const select = (view, name, label, options) => {
  const element = h("select", { ariaLabel: label },
    Object.entries(options).map(([value, text]) => h("option", { value, selected: value === (view.params[name] ?? "") }, text)));
  element.onchange = () => view.update({ [name]: element.value || undefined });
  return element;
};

/** @type {(choices: string[], initial: string, onChoice: (choice: string) => void) => HTMLElement} */
export const segments = (choices, initial, onChoice) => {
  /** @param {string} choice */
  const press = (choice) => buttons.forEach((b, i) => (b.ariaPressed = String(choices[i] === choice)));
  const buttons = choices.map((choice) => button(choice, () => {
    press(choice);
    onChoice(choice);
  }));
  press(initial);
  return h("span", { className: "segments", role: "group" }, buttons);
};

/**
 * Returns a tab bar and the content of the selected tab.
 * @param {View} view
 * @param {Record<string, string>} identity the parameters that all tabs share
 * @param {Record<string, () => Content>} panels by title
 */
export function tabs(view, identity, panels) {
  const titles = Object.keys(panels);
  const current = titles.find((title) => title.toLowerCase() === view.params.tab) ?? titles[0];
  const links = titles.map((title) => link(view.path, { ...identity, tab: title.toLowerCase() }, title));
  links[titles.indexOf(current)].ariaCurrent = "page";
  return h("div", "stack", h("nav", "tabs", links), panels[current]());
}

/**
 * @param {View} view
 * @param {API.Page<unknown>} list
 */
export function pager(view, { total, page, pageSize }) {
  const last = Math.max(1, Math.ceil(total / pageSize));
  /** @type {(label: string, target: number) => HTMLElement} */
  const go = (label, target) => button(label, () => view.update({ page: String(target) }), target === page || target < 1 || target > last);
  return (last > 1 || page > 1) && h("footer", "pager",
    muted(`Page ${count(page)} of ${count(last)} · ${count(total)} in total`),
    inline(go("First", 1), go("Previous", page - 1), go("Next", page + 1), go("Last", last)));
}
