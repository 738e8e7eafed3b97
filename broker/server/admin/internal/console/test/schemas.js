import assert from "node:assert/strict";
import { test } from "node:test";
import { diffLines } from "../web/lib/diff.js";
import { click, markup, pageTest, screenshots, see } from "./browser.js";

test("a difference has both texts and the fewest changes", () => {
  /** @type {[before: string, after: string, changes: number][]} */
  const cases = [["", "", 0], ["abc", "", 3], ["abcabba", "cbabac", 5], ["aa", "aaa", 1], ["ab".repeat(1500), "ba".repeat(1500), 6000]];
  for (const [before, after, changes] of cases) {
    const lines = diffLines([...before], [...after]);
    /** @param {string} change */
    const without = (change) => lines.filter((line) => line.change !== change).map((line) => line.text).join("");
    assert.deepEqual([without("added"), without("removed")], [before, after]);
    assert.equal(without("same").length, changes);
  }
});

pageTest("subjects have versions, references and differences", "schemas", async (page) => {
  await see(page, "customers-valueAvroBackward22", "tr");
  await screenshots(page, "schemas");
  await click(page, "customers-value");
  await see(page, '"email"', "pre");
  await see(page, "Addressaddress1", "tr");
  await screenshots(page, "subject");
  await page.getByLabel("Version").selectOption("1");
  await see(page, '"int"', "pre");
  await click(page, "Changes");
  await see(page, '"type": "int"', "del");
  await see(page, '"name": "email"', "ins");
  await see(page, /^yes.*version 2 read data of version 1/, "article");
  await see(page, /^no.*version 1 read data of version 2.*visits/, "article");
  await screenshots(page, "subject-changes");
  await click(page, "Schema");
  await click(page, "address");
  await see(page, /Referenced by.*customers-value1customers-value2/);
  await click(page, "Schemas");
  await click(page, "payments-value");
  await see(page, "int64 cents = 1;", "pre");
  await click(page, "Schemas");
  await click(page, markup);
  await see(page, markup, "h1");
  await see(page, "<img src=x", "pre");
  assert.equal(await page.locator("main img").count(), 0);
  await page.goto("#/subject?name=missing");
  await see(page, "missing", ".notice");
});

pageTest("records are decoded, and a malformed one fails alone", "topic?name=customers", async (page) => {
  await see(page, '{"name":"Ada Lovelace","address":{"city":"London"},"visits":12}', "td");
  await see(page, "<img src=x", "td");
  await see(page, "malformednot decoded 00 00 00 00", "tr");
  await screenshots(page, "records-decoded");
  for (const key of ["hostile", "malformed"]) await page.locator(".record", { hasText: key }).click();
  await see(page, "Not decoded: schema id", ".notice");
  await see(page, "12 63 75 74", "pre");
  assert.equal(await page.locator("main img").count(), 0);
  await screenshots(page, "records-expanded");

  await page.getByLabel("Filter by field").fill("visits>10 && address.city~lon");
  await see(page, "1 record", "footer");
  await see(page, "Ada Lovelace", "td");
  await page.locator(".record").click();
  await page.getByRole("link", { name: /^Avro #/ }).click();
  await see(page, /Registered as.*customers-value1.*"Customer"/s);
  await page.goBack();
  await page.getByLabel("Filter by field").fill("visits");
  await see(page, "want a field", ".notice");
});
