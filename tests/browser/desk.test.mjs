// A customer imports its agents, one of them works a little, and the supervisor finds that after a node has died.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { examine } from "./views.mjs";

const [NUMBER, CALLER] = ["+31205550100", "+31611110001"];
const cluster = new Cluster();
const [browser, carrier, softphone] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, softphone, cluster].forEach((one) => one.stop());
});

const RESOURCES = `
tenant = [{ name = "shop", self_service = { members = 50, users = 2 } }]
trunk = [{ name = "office", tenant = "shop" }]
group = [{ name = "support", tenant = "shop" }]
number = [{ e164 = "${NUMBER}", trunk = "office", delivery = ["flow:line"] }]
flow = [{ name = "line", tenant = "shop", steps = [{ queue = { name = "orders", targets = ["group:support"] } }] }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

const passwordOf = (count) => `Qm3-vL8x-${count}-Tz5r`;

async function importAgents(owner) {
  const rows = Array.from({ length: 50 }, (_, at) => `Agent ${at + 1};shop.${at + 201};${passwordOf(at + 1)};support;10m`);
  await owner.menu("Agents");
  await owner.click("Import agents");
  await owner.page.locator("input[type=file]").setInputFiles(cluster.write("staff.csv", ["Name;User name;Password;Groups;Wrap-up", ...rows].join("\n")));
  await owner.sees("shop.agent-1");
  await examine(owner, "the import of agents");
  await owner.click("Import");
  await owner.sees("Agent 10");
}

async function addSignIn(owner) {
  await owner.menu("Users");
  await owner.click("Add an agent's sign-in");
  await owner.fill({ Agent: "shop.agent-7", Name: "shop:seven", Password: "generated" });
  await examine(owner, "an agent's new sign-in");
  await owner.click("Add");
  const password = await owner.page.locator("dialog pre").textContent();
  await owner.click("Done");
  return password;
}

async function work(agent) {
  await agent.click("Log in");
  await agent.sees("Your telephone is not registered");
  await softphone.register(cluster.home, "shop.207", passwordOf(7));
  const call = await carrier.call(cluster.home, NUMBER, CALLER);
  for (const text of ["In a call", CALLER, NUMBER, "orders"]) await agent.sees(text);
  assert.deepEqual(softphone.called, ["shop.207"]);
  await examine(agent, "a desk in a call");
  await call.hangUp();
  await agent.click("End wrap-up");
  await agent.sees("Free");
  await agent.click("Pause");
  await agent.fill({ Reason: "Lunch" });
  await agent.click("Pause");
  await agent.page.getByRole("button", { name: "Resume" }).waitFor();
  await examine(agent, "a desk in a pause");
  assert.equal(await agent.page.getByRole("link").count(), 0);
}

test("one of 50 imported agents takes a call and pauses, and its day outlives a node", async () => {
  await cluster.start(3);
  await cluster.apply(RESOURCES);
  const { password } = await cluster.banyan("user", "create", "owner", "--role", "admin", "--tenant", "shop");
  const owner = await Window.open(browser, cluster.url(2));
  await owner.signIn("owner", password);
  await importAgents(owner);
  const agent = await Window.open(browser, cluster.url(1));
  await agent.signIn("shop:seven", await addSignIn(owner));
  await work(agent);
  assert.deepEqual(agent.errors, []);

  cluster.kill(1);
  await owner.menu("Agents' days");
  await owner.page.getByRole("row").filter({ hasText: "Agent 7" }).filter({ hasText: "Lunch" }).waitFor();
  await examine(owner, "the agents' days");
  const [download] = await Promise.all([owner.page.waitForEvent("download"), owner.click("Export CSV")]);
  assert.match(readFileSync(await download.path(), "utf8"), /day,time_zone,answered,missed,pauses,.*shop\.agent-7,Agent 7,[-\d]+,Europe\/Amsterdam,1,0,1,/s);
  assert.deepEqual(owner.errors, []);
});
