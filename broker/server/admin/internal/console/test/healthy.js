import assert from "node:assert/strict";
import { click, markup, pageTest, screenshot, screenshots, see } from "./browser.js";

const firstRecord = ".records > tbody:first-of-type";

pageTest("the overview has health, charts and nodes", "", async (page) => {
  await see(page, /3 of 3.*Healthy/);
  await page.locator("canvas").nth(5).waitFor();
  await see(page, "KiB/s", ".legend");
  await screenshot(page, "overview");
  await page.emulateMedia({ colorScheme: "dark" });
  await click(page, "Node 2");
  await page.locator("canvas").nth(8).waitFor();
  await screenshot(page, "node-dark");
  await click(page, "Configuration");
  await see(page, /^broker\.rack.*zone-b/, "tr");
  await page.setViewportSize({ width: 400, height: 960 });
  await click(page, "Overview");
  await screenshot(page, "phone");
});

pageTest("topics are paged and searched", "topics", async (page) => {
  await see(page, "Page 1 of 2 · 59 in total");
  await screenshot(page, "topics");
  await click(page, "Next");
  await see(page, "tenant-54.audit");
  await page.getByLabel("Search topics").fill("ORD");
  await click(page, "orders");
  await click(page, "Partitions");
  await see(page, "Leader epoch");
  assert.equal(await page.locator("tbody tr").count(), 6);
  await screenshot(page, "partitions");
  await click(page, "Configuration");
  await see(page, /^retention\.ms.*86400000.*dynamic topic/, "tr");
  await screenshot(page, "configuration");
});

pageTest("a topic has consumers and charts", "topic?name=orders&tab=consumers", async (page) => {
  await see(page, /^billing.*Stableclassic2billing-1, billing-2$/, "tr");
  await screenshots(page, "topic-consumers");
  await click(page, "Charts");
  await page.locator("canvas").nth(3).waitFor();
  await see(page, "KiB/s", ".legend");
  await see(page, /billing.*shipping/, ".legend");
  await screenshots(page, "topic-charts");
  await page.goto("#/topic?name=samples&tab=charts");
  await see(page, `${markup}119`, ".legend");
});

pageTest("records are found by page, offset, time and content", "topic?name=samples", async (page) => {
  await see(page, "record 119", firstRecord);
  await click(page, "Older");
  await see(page, "record 69", firstRecord);
  await click(page, "Newer");
  await see(page, "record 119", firstRecord);
  await page.getByLabel("Start from").selectOption("Offset");
  await page.locator("[name=offset]").fill("999");
  await see(page, "partition 0 ends at 120");
  await page.locator("[name=offset]").fill("42");
  await see(page, "record 42", firstRecord);
  await page.getByLabel("Start from").selectOption("Time");
  await page.getByLabel("Local time").fill("2024-01-01T01:30");
  await see(page, "record 90", firstRecord);
  await page.getByLabel("contains").fill("03");
  await see(page, "record 103", firstRecord);
  await page.reload();
  await see(page, "record 103", firstRecord);
});

pageTest("records are shown as text, JSON and hex", "topic?name=samples&from=oldest", async (page) => {
  /** @param {string} key */
  const expand = async (key) => {
    const record = page.locator(".records > tbody", { hasText: key });
    await record.getByLabel("Details").click();
    return record.getByLabel("Value").locator("pre").innerText();
  };
  assert.equal(await expand(markup), markup);
  assert.equal(await expand("json"), '{\n  "id": 9007199254740993,\n  "tags": [],\n  "note": "a\\",{b"\n}');
  assert.match(await expand("bytes"), /^00000000 {2}00 01 fe 68 69 +\.\.\.hi$/);
  assert.equal((await expand("large")).length, 4096);
  await screenshot(page, "formats");
  await click(page, "Load up to 1 MiB");
  await see(page, "THE END", "pre");
  await click(page, "Hex");
  await see(page, "3c 69 6d 67", "pre");
  await see(page, "tombstonenull", "tr");
  assert.equal(await page.locator("main img").count(), 0);
});

pageTest("the live tail adds records once and is bounded", "topic?name=orders&from=live", async (page) => {
  const first = await page.locator(firstRecord).elementHandle();
  await first?.waitForElementState("hidden");
  const rows = await page.locator(".record").allTextContents();
  assert.deepEqual([rows.length, new Set(rows).size], [200, 200]);
  await page.getByLabel("Details").nth(1).click();
  await see(page, "paused");
  await screenshot(page, "records");
});

pageTest("groups of both protocols have members and rebalances", "groups", async (page) => {
  for (const group of ["billing", "shipping"]) {
    await click(page, group);
    await see(page, new RegExp(`^orders.*${group}-1`), "tr");
    await see(page, /joined/i, "td");
    await see(page, "orders", ".legend");
    await screenshots(page, `group-${group}`);
    await page.goBack();
  }
  await screenshot(page, "groups");
});

pageTest("a share group has start offsets", "groups", async (page) => {
  await click(page, "workers");
  await see(page, "Start offset", "th");
  await see(page, /^samples0100120.*worker-1/, "tr");
  await see(page, "Topicdlq.workers", "dl");
  await screenshot(page, "group-workers");
});

pageTest("a streams group has tasks", "groups", async (page) => {
  await click(page, "word-count");
  await see(page, /^word-count-threadmember-10_0none$/, "tr");
  await screenshot(page, "group-word-count");
});

pageTest("markup in ids stays text", "groups", async (page) => {
  await click(page, markup);
  await see(page, markup, "h1");
  await see(page, "Lag119");
  await see(page, markup, "td");
  await click(page, "Transactions");
  await see(page, `${markup}Ongoing`, "tr");
  await screenshot(page, "transactions");
  await click(page, "Clients");
  await see(page, markup, "td");
  await screenshot(page, "clients");
  await click(page, "Events");
  await page.getByLabel("Search events").fill("<img");
  await see(page, markup, "td");
});

pageTest("errors are explained", "topic?name=missing", async (page) => {
  await see(page, 'Topic "missing" does not exist');
  await page.goto("#/constructor");
  await see(page, "Page not found");
  await click(page, "Nodes");
  await see(page, "zone-a");
  await page.context().setOffline(true);
  await see(page, /Cannot reach this node.*out of date.*zone-a/);
});

pageTest("forecasts have evidence", "forecasts", async (page) => {
  await page.locator(".forecast dd").first().waitFor();
  await screenshot(page, "forecasts");
});
