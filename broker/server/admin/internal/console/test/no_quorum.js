import { click, pageTest, screenshot, see } from "./browser.js";

pageTest("the console works without a quorum", "", async (page) => {
  await see(page, /1 of 3.*Clients are affected.*no-controller/);
  await screenshot(page, "no-quorum");
  await click(page, "Topics");
  await see(page, /did not.*orders/);
  await screenshot(page, "no-quorum-topics");
});
