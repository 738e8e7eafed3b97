import assert from "node:assert/strict";
import { click, markup, pageTest, screenshots, see } from "./browser.js";

pageTest("a deleted topic returns with its records", "topic?name=orders", async (page) => {
  await click(page, "Delete topic");
  await page.getByLabel("Type orders").fill("orders");
  await click(page, "Delete");
  await page.getByLabel("Show the trash").check();
  await see(page, "Expires");
  await screenshots(page, "trash");
  await page.locator("tr", { hasText: "orders" }).getByRole("button").click();
  await click(page, "Undelete topic");
  await see(page, "first of orders", "td");
});

pageTest("another name needs a confirmation", "topics?trash=true&search=invoices", async (page) => {
  await click(page, "Undelete");
  await click(page, "Undelete topic");
  await see(page, "is in use", "dialog");
  await page.getByLabel("Name").fill("invoices-old");
  await click(page, "Undelete topic");
  await page.getByLabel("Type invoices").fill("invoices");
  await screenshots(page, "undelete");
  await click(page, "Undelete topic");
  await see(page, "first of invoices", "td");
});

pageTest("a group is deleted after a confirmation", "groups", async (page) => {
  await click(page, markup);
  await click(page, "Delete group");
  await see(page, "cannot be restored", "dialog");
  assert(await page.getByRole("button", { name: "Delete", exact: true }).isDisabled());
  await page.getByLabel("to confirm").fill(markup);
  await screenshots(page, "delete-group");
  await click(page, "Delete");
  await see(page, "No consumer has joined a group");
});
