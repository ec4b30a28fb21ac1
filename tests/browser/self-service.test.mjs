// A customer's administrator adds and removes users, tokens, flows and schedules.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { examine } from "./views.mjs";

const cluster = new Cluster();
const browser = await launch();

after(async () => {
  await browser.close();
  cluster.stop();
});

test("an administrator manages what the provider allows, and a colleague signs in", async () => {
  await cluster.start(1);
  await cluster.apply('tenant = [{ name = "bakery", self_service = { users = 2, tokens = 1, flows = 1, schedules = 1 } }]');
  const { password } = await cluster.banyan("user", "create", "owner", "--role", "admin", "--tenant", "bakery");
  const owner = await Window.open(browser, cluster.url(1));
  await owner.signIn("owner", password);

  await owner.menu("Users");
  await owner.click("Add a user");
  await owner.fill({ Name: "anna" });
  await owner.click("Add");
  await owner.sees("bakery:NAME");
  await examine(owner, "a customer's new user");
  await owner.fill({ Name: "bakery:anna", Password: "generated" });
  await owner.click("Add");
  const annasPassword = await owner.page.locator("dialog pre").textContent();
  await owner.click("Done");
  await owner.page.getByRole("cell", { name: "bakery:anna" }).waitFor();
  await examine(owner, "a customer's users");

  await owner.menu("Tokens");
  await owner.click("Add a token");
  await owner.fill({ Name: "bakery.crm" });
  await owner.click("Add");
  await owner.sees("The token bakery.crm");
  await owner.click("Done");
  await owner.click("Revoke");
  await owner.click("Revoke");
  await owner.sees("There is no token yet");

  await owner.menu("Schedules");
  await owner.click("Add a schedule");
  await owner.fill({ Name: "bakery.open", "Time zone": "Europe/Amsterdam" });
  await owner.apply("Europe/Amsterdam");
  await assert.rejects(
    cluster.banyan("apply", "--no-overwrite", "-f", cluster.write("hours.toml", 'schedule = [{ name = "bakery.open", tenant = "bakery", time_zone = "UTC" }]')),
    /has set: `time_zone`/,
  );

  await owner.menu("Flows");
  await owner.click("Add a flow");
  await owner.fill({ Name: "bakery.menu" });
  await owner.click("Add a step");
  await owner.fill({ "Kind of step": "hangup" });
  await examine(owner, "a customer's new flow");
  await owner.apply("bakery.menu");
  await owner.click("bakery.menu");
  await owner.sees("Edit bakery.menu");
  await owner.click("Delete");
  await owner.click("Delete");
  await owner.sees("There is no flow yet");

  const anna = await Window.open(browser, cluster.url(1));
  await anna.signIn("bakery:anna", annasPassword);
  await anna.menu("Schedules");
  await anna.sees("bakery.open");
  assert.equal(await anna.page.getByRole("link", { name: /^(Add a schedule|Users|Tokens)$/ }).count(), 0);
  assert.deepEqual([...owner.errors, ...anna.errors], []);
});
