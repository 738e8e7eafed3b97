import assert from "node:assert/strict";
import { click, pageTest, screenshots, see } from "./browser.js";
/** @import { Page } from "playwright-core" */

/**
 * Types a search, and waits until the page shows exactly the records with these keys.
 * @type {(page: Page, label: string, text: string, ...keys: string[]) => Promise<void>}
 */
async function find(page, label, text, ...keys) {
  const response = page.waitForResponse((r) => [...new URL(r.url()).searchParams.values()].includes(text));
  await page.getByLabel(label).fill(text);
  await response;
  await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
  const rows = await page.locator(".record").allInnerTexts();
  assert.deepEqual(rows.map((row) => /bill-\w+/.exec(row)?.[0]).sort(), keys, text);
}

pageTest("logical types are shown and filtered by their values", "topic?name=bills", async (page) => {
  await see(page, '{"status":"paid","amount":123.45,"day":"1970-01-02","at":"1970-01-01T00:00:01.5Z"}', "td");
  await screenshots(page, "logical-types");
  for (const condition of ["amount>100", "amount=123.45", "day=1970-01-02", "day<2", "at=1970-01-01T01:00:01.500+01:00", "at>1000"]) {
    await find(page, "Filter by field", condition, "bill-a");
  }
  await find(page, "Filter by field", "amount<=123.45", "bill-a", "bill-b");
});

pageTest("a filter finds its records or is rejected", "topic?name=bills", async (page) => {
  await see(page, "2 records", "footer");
  await find(page, "Filter by field", "status=paid&&day>0", "bill-a");
  await find(page, "Filter by field", 'status="open"', "bill-b");
  await page.getByLabel("Filter by field").fill("status='paid'");
  await see(page, "want double quotes", ".notice");
  await page.getByLabel("Filter by field").fill("status=paid and day>0");
  await see(page, "joined only by &&", ".notice");
});

pageTest("a search finds what the page shows", "topic?name=bills", async (page) => {
  await see(page, "2 records", "footer");
  await find(page, "Key or value contains", "paid", "bill-a");
  await find(page, "Key or value contains", "0.05", "bill-b");
});

pageTest("a Protobuf field has both its names", "topic?name=counts", async (page) => {
  await see(page, "2 records", "footer");
  await find(page, "Filter by field", "first_count=7", "bill-c");
  await find(page, "Filter by field", "firstCount=8", "bill-d");
});

pageTest("a decimal is produced as a number", "topic?name=bills", async (page) => {
  await click(page, "Produce record");
  await page.getByLabel("Value format").selectOption("schema");
  const value = page.locator("dialog").getByRole("textbox", { name: "Value", exact: true });
  for (const text of ["12.34", "1"]) {
    await value.fill(`{"status":"open","amount":"${text}","day":0,"at":0}`);
    await click(page, "Produce");
    await see(page, new RegExp(`"${text}" could be text.*without quotes`), "dialog .notice");
  }
  await value.fill('{"status":"open","amount":12.34,"day":"2026-03-01","at":7.0}');
  await click(page, "Produce");
  await see(page, "offset 2", ".toast");
  await see(page, '"amount":12.34,"day":"2026-03-01","at":"1970-01-01T00:00:00.007Z"', "td");
});

pageTest("groups are sorted by lag", "groups", async (page) => {
  await see(page, "Page 1 of 2");
  await page.getByLabel("Sort groups").selectOption("Highest lag first");
  await see(page, /unhurried.*current-0/, "tbody");
});

pageTest("a lag that leaves out partitions is not shown as exact", "group?id=partial", async (page) => {
  await see(page, /Lag(at least \d|–)/);
});

pageTest("the time labels of a chart fit", "", async (page) => {
  // Both ends of these series are at ticks.
  const points = [0, 30_000, 60_000].map((ms) => ({ at: Date.UTC(2026, 0, 1, 8, 8) + ms, mean: 1000, max: 1000 }));
  await page.route("**/api/v1/series*", (route) => route.fulfill({ json: { data: [{ name: "sync_p99_us", node: 1, stepMs: 30_000, points }], warnings: [] } }));
  await page.addInitScript(() => {
    const { fillText } = CanvasRenderingContext2D.prototype;
    /** @type {(this: CanvasRenderingContext2D, text: string, x: number, y: number) => void} */
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
      if (text === "08:09:00") this.canvas.dataset.margin = String(this.canvas.width - x - this.measureText(text).width / 2);
      fillText.call(this, text, x, y);
    };
  });
  await page.reload();
  const margin = Number(await page.locator("canvas[data-margin]").getAttribute("data-margin"));
  assert(margin >= 4, `the last label is ${margin} pixels from the edge, which leaves no room for a wider font`);
});
