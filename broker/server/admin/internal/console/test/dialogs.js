import assert from "node:assert/strict";
import { click, pageTest, see } from "./browser.js";

pageTest("a dialog leaves a recreated topic alone", "topic?name=scratch", async (page) => {
  await click(page, "Delete topic");
  await page.getByLabel("Type scratch").fill("scratch");
  assert((await page.request.delete("api/v1/topics/scratch", { data: { confirm: "scratch" } })).ok());
  assert((await page.request.post("api/v1/topics", { data: { name: "scratch" } })).ok());
  await click(page, "Delete");
  await see(page, "is now another topic", "dialog");
  assert((await page.request.get("api/v1/topics/scratch")).ok());
});

pageTest("a confirmation keeps the case of a name", "topic?name=bills", async (page) => {
  await click(page, "Delete topic");
  await see(page, /^bills becomes unreadable/, "dialog .notice");
});

pageTest("a setting takes a unit", "topic?name=bills&tab=configuration", async (page) => {
  await page.locator("tr", { hasText: /^retention\.ms/ }).getByRole("button", { name: "Edit" }).click();
  await page.getByLabel("Value").fill("6m");
  await click(page, "Save");
  await see(page, "ambiguous", "dialog");
  await page.getByLabel("Value").fill("1d");
  await click(page, "Save");
  await page.getByLabel("Type bills").fill("bills");
  await click(page, "Save");
  await see(page, /^retention\.ms.*86400000.*dynamic topic/, "tr");
});

pageTest("a change that was sent cannot be cancelled", "topics", async (page) => {
  /** @type {Promise<import("playwright-core").Route>} */
  const sent = new Promise((resolve) => page.route("**/api/v1/topics", (route) => (route.request().method() === "POST" ? resolve(route) : route.continue())));
  await click(page, "Create topic");
  await page.getByLabel("Name").fill("slow");
  await click(page, "Create");
  const route = await sent;
  assert(await page.getByRole("button", { name: "Cancel" }).isDisabled());
  await page.keyboard.press("Escape");
  assert(await page.locator("dialog").isVisible());
  await route.fulfill({ status: 503, json: { error: "no quorum" } });
  await see(page, "No quorum", "dialog");
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
});

pageTest("a preview keeps the keyboard's focus", "group?id=unhurried", async (page) => {
  await click(page, "Reset offsets");
  await page.getByRole("button", { name: "Preview" }).press("Enter");
  await see(page, "Reset 1 offset", "button:focus");
});
