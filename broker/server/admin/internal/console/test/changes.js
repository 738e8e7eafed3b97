import assert from "node:assert/strict";
import { click, markup, pageTest, screenshots, see } from "./browser.js";
/** @import { Page } from "playwright-core" */

/** @type {(page: Page, label: string) => import("playwright-core").Locator} */
const control = (page, label) => page.locator("dialog").getByRole("textbox", { name: label, exact: true });

pageTest("a topic is created, configured and deleted", "topics", async (page) => {
  await click(page, "Create topic");
  await control(page, "Name").fill(markup);
  await click(page, "Create");
  await see(page, "INVALID_TOPIC", "dialog");
  await control(page, "Name").fill("invoices");
  await page.getByLabel("Partitions").fill("2");
  await page.getByLabel("Settings").fill("retention.ms=86400000");
  await screenshots(page, "create-topic");
  await click(page, "Create");
  await see(page, "Partitions2");

  await click(page, "Configuration");
  const edit = () => page.locator("tr", { hasText: /^retention\.ms/ }).getByRole("button", { name: "Edit" }).click();
  await edit();
  await control(page, "Value").fill("3600000");
  await click(page, "Save");
  await see(page, /from "86400000" \(1 d\) to "3600000" \(1 h\) deletes older records.*\.Type/, "dialog");
  await screenshots(page, "confirm-config");
  assert(await page.getByRole("button", { name: "Save" }).isDisabled());
  await page.getByLabel("Type invoices").fill("invoices");
  await control(page, "Value").fill("7200000"); // needs a new confirmation
  await click(page, "Save");
  await see(page, 'to "7200000"', "dialog");
  await page.getByLabel("Type invoices").fill("invoices");
  await click(page, "Save");
  await see(page, /^retention\.ms.*7200000.*dynamic topic/, "tr");
  await screenshots(page, "configured");
  await edit();
  await page.getByLabel("Use the cluster's default").check();
  await click(page, "Save");
  await see(page, /^retention\.ms.*604800000.*default/, "tr");

  await click(page, "Delete topic");
  await see(page, "the trash does not keep these records", "dialog");
  await page.getByLabel("Type invoices").fill("invoice");
  assert(await page.getByRole("button", { name: "Delete", exact: true }).isDisabled());
  await page.getByLabel("Type invoices").fill("invoices");
  await screenshots(page, "delete-topic");
  await click(page, "Delete");
  await page.getByLabel("Search topics").fill("invoices");
  await see(page, "No topics match");
});

pageTest("a record is produced as text and by a schema", "topic?name=customers", async (page) => {
  await click(page, "Produce record");
  await control(page, "Value").fill(markup);
  await page.getByLabel("Headers").fill("source=console");
  await click(page, "Produce");
  await see(page, "partition 0, offset 4", ".toast");
  await see(page, `null ${markup}`, "tr");

  await click(page, "Produce record");
  await page.getByLabel("Key format").selectOption("Text");
  await control(page, "Key").fill("alan");
  await page.getByLabel("Value format").selectOption("schema");
  await control(page, "Value").fill('{"name":"Alan Turing","address":{"city":"Wilmslow"},"visits":"many"}');
  await click(page, "Produce");
  await see(page, "visits", "dialog .notice");
  await screenshots(page, "produce");
  await control(page, "Value").fill('{"name":"Alan Turing","address":{"city":"Wilmslow"},"visits":7}');
  await click(page, "Produce");
  await see(page, '"visits":7,"email":null}', "td");
});

pageTest("offsets are reset after a preview", "group?id=reports", async (page) => {
  await see(page, "Lag100");
  await click(page, "Reset offsets");
  await click(page, "Preview");
  await see(page, "0200repeats 20", "dialog tr");
  await page.getByLabel("Reset to").selectOption("A time");
  await page.getByLabel("Local time").fill("2024-01-01T01:30");
  await click(page, "Preview");
  await see(page, "02090skips 70", "dialog tr");
  await screenshots(page, "reset-offsets");
  await click(page, "Reset 1 offset");
  await see(page, "Lag30");

  await click(page, "Consumer groups");
  await click(page, markup);
  await click(page, "Reset offsets");
  await click(page, "Preview");
  await see(page, "stop its consumers first", "dialog");
});
