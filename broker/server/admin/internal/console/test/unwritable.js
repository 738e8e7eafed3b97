import { click, pageTest, see } from "./browser.js";

pageTest("producing below the minimum ISR gives the reason", "topic?name=strict", async (page) => {
  await click(page, "Produce record");
  await click(page, "Produce");
  await see(page, "The record was not written: partition 0 has only 2 of the 3 in-sync replicas that min.insync.replicas requires", "dialog");
});
