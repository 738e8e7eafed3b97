// Dialogs for the actions that change the cluster.
import { APIError, isUnauthenticated, messageOf } from "./api.js";
import { button, field } from "./controls.js";
import { fill, h } from "./dom.js";
import { sentence, withUnits } from "./format.js";
/** @import { Content } from "./dom.js" */
/** @import { View } from "./view.js" */

/** The status with which the API asks for a confirmation. */
const confirmationRequired = 428;
const toastMs = 8000;

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {Content} fields
 * @property {string} label of the submit button
 * @property {(confirm?: string) => Promise<"stay" | void>} submit the dialog closes unless it fails or returns "stay"
 * @property {string} [name] what the user must type to confirm a destructive change
 */

/**
 * Opens a modal form. If the API asks for a confirmation, the form shows the consequences and asks for the name.
 * @param {View} view
 * @param {Action} action
 * @returns {HTMLButtonElement} the submit button
 */
export function openDialog(view, { title, fields, label, submit, name }) {
  const inputs = h("fieldset", "stack", fields);
  const confirmation = h("div", "stack");
  const failure = h("p", { className: "notice critical", role: "alert" });
  const submitButton = h("button", "primary", label);
  const cancelButton = button("Cancel", () => dialog.close());
  const form = h("form", "stack", h("h2", {}, title), inputs, confirmation, failure,
    h("footer", "inline", cancelButton, submitButton));
  const dialog = h("dialog", { className: "card", ariaLabel: title, onclose: () => dialog.remove() }, form);
  /** @type {HTMLInputElement | undefined} */
  let typed;

  /**
   * A request that was sent cannot be cancelled, so the dialog stays open for its result.
   * @param {boolean} isBusy
   */
  function setBusy(isBusy) {
    inputs.disabled = submitButton.disabled = cancelButton.disabled = isBusy;
    dialog.setAttribute("closedby", isBusy ? "none" : "closerequest");
  }

  /** @param {string} message of the API */
  function askForName(message) {
    const text = message.replace(/ To proceed, .*$/, "");
    const consequences = text.startsWith(`${name} `) ? text : sentence(text); // a name keeps its case
    const input = (typed = h("input", { autocomplete: "off", spellcheck: false }));
    input.oninput = () => (submitButton.disabled = input.value !== name);
    fill(confirmation, h("p", { className: "notice warning", role: "alert" }, withUnits(consequences)), field(`Type ${name} to confirm`, input));
    submitButton.className = "primary danger";
    submitButton.disabled = true;
    input.focus();
  }

  // A confirmation holds only for the input that it was asked for.
  inputs.addEventListener("input", () => {
    typed = undefined;
    fill(confirmation);
    fill(failure);
    submitButton.className = "primary";
    submitButton.disabled = false;
    fill(submitButton, label);
  });
  form.onsubmit = async (event) => {
    event.preventDefault();
    fill(failure);
    const focused = /** @type {HTMLElement} */ (document.activeElement);
    setBusy(true);
    try {
      const result = await submit(typed?.value).finally(() => {
        setBusy(false);
        focused.focus(); // disabling a control takes its focus
      });
      if (result !== "stay") dialog.close();
    } catch (error) {
      if (isUnauthenticated(error)) view.onSignedOut();
      else if (error instanceof APIError && error.status === confirmationRequired) askForName(error.message);
      else fill(failure, sentence(messageOf(error)));
    }
  };
  document.body.append(dialog);
  dialog.showModal();
  return submitButton;
}

/**
 * Reports the result of a change, and reloads the page's data.
 * @param {View} view
 * @param {Content[]} content
 */
export function done(view, ...content) {
  const toast = h("p", { className: "toast", role: "status" }, ...content);
  document.querySelector(".toast")?.remove();
  document.body.append(toast);
  setTimeout(() => toast.remove(), toastMs);
  view.update({});
}

/**
 * Returns a button for a change, unless the console is read-only.
 * @type {(view: View, label: string, onclick: () => void) => HTMLButtonElement | false}
 */
export const actionButton = (view, label, onclick) => view.session.write && button(label, onclick);

/** @type {(options: Record<string, string>) => HTMLSelectElement} */
export const choice = (options) => h("select", {}, Object.entries(options).map(([value, text]) => h("option", { value }, text)));

/** @type {(properties?: Partial<HTMLTextAreaElement>) => HTMLTextAreaElement} */
export const textArea = (properties = {}) => h("textarea", { className: "mono", rows: 2, spellcheck: false, ...properties });

/** @param {HTMLInputElement} input */
export const optionalNumber = (input) => (input.value === "" ? undefined : Number(input.value));

/**
 * Parses lines of the form name=value.
 * @param {string} text
 * @returns {[name: string, value: string][]}
 */
export function parsePairs(text) {
  return text.split("\n").filter((line) => line.trim()).map((line) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Error(`Write "${line}" as name=value.`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}
