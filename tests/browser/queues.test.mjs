// The figures of a queue in the console, after real calls.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { examine } from "./views.mjs";

const NUMBER = "+31205550100";
const cluster = new Cluster();
const [browser, carrier, pbx] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, pbx, cluster].forEach((one) => one.stop());
});

const RESOURCES = `
trunk = [{ name = "agents", limits.concurrent = 1 }]
number = [{ e164 = "${NUMBER}", trunk = "agents", delivery = ["flow:support"] }]
flow = [{ name = "support", steps = [{ queue = { targets = ["sip:agent@${NET}.201:5080"] } }] }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

const queues = async () => (await fetch(`${cluster.url(1)}/v1/queues`, { headers: { Authorization: `Bearer ${TOKEN}` } })).json();

test("a queue's answered and abandoned callers are counted and drawn", async () => {
  await cluster.start(1);
  await cluster.banyan("apply", "-f", cluster.write("resources.toml", RESOURCES));
  const staff = await Window.open(browser, cluster.url(1));
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await staff.menu("Queues");
  await staff.sees("No call that waited in a queue has ended");

  const served = await carrier.call(cluster.home, NUMBER);
  await until("the agent has answered", async () => pbx.called.length > 0 && (await queues()).length === 0);
  const impatient = await carrier.call(cluster.home, NUMBER);
  await until("the second caller waits", async () => (await queues()).length === 1);
  await impatient.hangUp();
  await served.hangUp();
  await until("both calls have records", async () => (await cluster.banyan("get", "cdrs")).length === 2);

  await staff.fill({ Period: "8 hours", "Answered within": "300 s" });
  await staff.click("Show");
  await staff.sees("support, step 1, of agents");
  await staff.loaded();
  const totals = await staff.page.locator(".chart .total").allInnerTexts();
  assert.deepEqual(totals.slice(0, 3), ["2", "50.0\u00a0%", "1"]);
  await examine(staff, "the figures of a queue");
  assert.deepEqual(staff.errors, []);
});
