import { call, messageOf } from "../lib/api.js";
import { field, segments } from "../lib/controls.js";
import { fill, h } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { heading } from "../lib/ui.js";

export const brand = () => h("div", "brand", h("img", { src: "assets/logo.svg", alt: "" }), "pawl");

/** @param {string} method */
function credentialFields(method) {
  if (method === "Token") return [field("OAuth access token", h("input", { name: "token", type: "password", autocomplete: "off", required: true }))];
  return [
    field("User", h("input", { name: "user", autocomplete: "username", required: true, autofocus: true })),
    field("Password", h("input", { name: "password", type: "password", autocomplete: "current-password", required: true })),
  ];
}

/** @param {() => void} onSignedIn */
export function loginPage(onSignedIn) {
  const fields = h("div", "stack", credentialFields("Password"));
  const failure = h("p", { className: "notice critical", role: "alert" });
  const form = h("form", "stack",
    segments(["Password", "Token"], "Password", (method) => fill(fields, credentialFields(method))),
    fields, failure, h("button", "primary", "Sign in"));
  form.onsubmit = (event) => {
    event.preventDefault();
    const body = JSON.stringify(Object.fromEntries(new FormData(form)));
    call("session", { method: "POST", headers: { "Content-Type": "application/json" }, body })
      .then(onSignedIn, (error) => fill(failure, sentence(messageOf(error))));
  };
  return h("main", "card dialog stack", brand(), heading("Sign in", "Use the credentials of your Kafka client."), form);
}
