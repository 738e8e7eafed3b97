import assert from "node:assert/strict";
import { click, markup, pageTest, screenshot, screenshots, see } from "./browser.js";

pageTest("users see what their ACLs allow", "topics", async (page) => {
  /** @type {(user: string, password: string) => Promise<void>} */
  const signIn = async (user, password) => {
    await page.getByLabel("User").fill(user);
    await page.getByLabel("Password").fill(password);
    await click(page, "Sign in");
  };
  await signIn("alice", "wrong");
  await see(page, "Invalid credentials");
  await screenshot(page, "login");
  await signIn("alice", "alice-password");
  await see(page, "orders");
  assert.doesNotMatch(await page.locator("body").innerText(), /salaries|Alerts|ACLs/);
  await click(page, "orders");
  await see(page, "User:alice needs READ");
  await click(page, "Overview");
  await see(page, "Topics1");
  await screenshot(page, "restricted");

  await click(page, "Sign out");
  await signIn("admin", "admin-password");
  await click(page, "Topics");
  await see(page, "salariesin sync3100 B", "tr"); // has offsets and sizes from all nodes

  // This node is read-only.
  await see(page, "read-only", "aside");
  assert.equal(await page.getByRole("button", { name: "Create topic" }).count(), 0);
  await page.goto("#/topic?name=orders&tab=configuration");
  await see(page, "retention.ms", "td");
  assert.equal(await page.locator("main button").count(), 0);

  await click(page, "Users and ACLs");
  await see(page, "User:bobSCRAM-SHA-2560", "tr");
  await see(page, `User:${markup}`, "td");
  await screenshots(page, "users");
  await click(page, "ACLs");
  await see(page, `denyreadgroupprefix${markup}`, "tr");
  await screenshots(page, "acls");
  await click(page, "User:alice");
  await see(page, /apply to User:alice.*User:aliceallowdescribetopicordersany$/);
  assert.equal(await page.locator("main img").count(), 0);
  await page.context().clearCookies();
  await see(page, "Sign in", "h1");
});
