// A supervisor's day by clicks alone, with real calls.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { examine } from "./views.mjs";

const NUMBER = "+31205550100";
const AGENTS = ["anna", "ben", "cleo"];
const cluster = new Cluster();
const [browser, carrier, pbx] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, pbx, cluster].forEach((one) => one.stop());
});

const RESOURCES = `
tenant = [{ name = "shop" }]
trunk = [{ name = "office", tenant = "shop" }]
number = [{ e164 = "${NUMBER}", trunk = "office", delivery = ["flow:line"] }]
flow = [{ name = "line", tenant = "shop", steps = [{ queue = { name = "orders", targets = ["sip:${NET}.201:5080"] } }] }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

const caller = (count) => `+3161111000${count}`;
const call = (count) => carrier.call(cluster.home, NUMBER, caller(count));
/** Waits for a row that has all these texts. */
const seesRow = ({ page }, ...texts) => texts.reduce((rows, hasText) => rows.filter({ hasText }), page.getByRole("row")).waitFor();

async function giveTheQueueAGroup(staff) {
  await staff.menu("Flows");
  await staff.click("line");
  await staff.fill({ "Kind of target": "Group" });
  await staff.click("New group");
  await staff.fill({ Name: "support" });
  await staff.click("Create");
  await staff.sees("Change strategy");
  await staff.click("Change strategy");
  await staff.fill({ Strategy: "Longest idle" });
  await staff.click("Change");
  await staff.page.locator("option:checked", { hasText: "support: longest idle" }).waitFor({ state: "attached" });
  await staff.apply("Group support");
}

async function addAgent(staff, name) {
  await staff.click("Add an agent");
  await staff.sees("Wrap-up time");
  await staff.fill({ Name: name, Trunk: "office", "Kind of target": "SIP address", "SIP address": `${name}@${NET}.201:5080`, "Wrap-up time": "10m" });
  await staff.page.getByRole("checkbox", { name: "support" }).check();
  if (name === AGENTS[0]) await examine(staff, "the form of an agent");
  await staff.apply();
  await seesRow(staff, name, "Logged out");
}

async function findWhoGaveUp(staff, number) {
  const day = (later) => new Date(Date.now() + later * 86_400_000).toISOString().slice(0, 10);
  await staff.fill({ Period: "Dates", "First day": day(-1), "Last day": day(1) });
  await staff.click("Show");
  await staff.page.locator('a[href*="period=dates"]', { hasText: "orders" }).waitFor();
  const [download] = await Promise.all([staff.page.waitForEvent("download"), staff.click("Export CSV")]);
  assert.match(readFileSync(await download.path(), "utf8"), /name,start,offered,answered,abandoned,.*office,line,1,orders,[^,]+,\d,\d,1,/s);
  await staff.click("Who gave up");
  await seesRow(staff, number, NUMBER);
  assert.equal(await staff.page.locator("tbody tr").count(), 1);
}

test("three agents are added and take calls, one is paused, and a caller who gave up is found", async () => {
  await cluster.start(1);
  await cluster.apply(RESOURCES);
  const staff = await Window.open(browser, cluster.url(1));
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await giveTheQueueAGroup(staff);
  await staff.menu("Agents");
  for (const name of AGENTS) await addAgent(staff, name);

  const calls = [await call(1), await call(2), await call(3)];
  await staff.sees("Group support: callers wait");
  for (const [at, name] of AGENTS.entries()) {
    await staff.click(`Log in: ${name}`);
    await until(`${name} is called`, async () => pbx.called.length > at);
  }
  await staff.menu("Queues");
  for (const [at, name] of AGENTS.entries()) await seesRow(staff, name, "Talking", caller(at + 1));

  await staff.click("Pause: anna");
  await seesRow(staff, "anna", "Talking", "Paused");
  await calls[0].hangUp();
  await calls[1].hangUp();
  const [impatient] = [await call(4), await call(5)];
  await seesRow(staff, "ben", "Wrap-up");
  await seesRow(staff, caller(4), "orders", "Waiting");
  await examine(staff, "a queue with agents");
  await impatient.hangUp();
  await until("three calls have records", async () => (await cluster.banyan("get", "cdrs")).length === 3);
  await staff.click("End wrap-up: ben");
  await seesRow(staff, "ben", "Talking", caller(5));
  assert.deepEqual(pbx.called, [...AGENTS, "ben"]);
  await findWhoGaveUp(staff, caller(4));
  assert.deepEqual(staff.errors, []);
});

test("the commands show and change the same state", async () => {
  const activities = async () => (await cluster.banyan("member", "list", "--group", "support")).map((member) => member.activity);
  assert.deepEqual(await activities(), ["paused", "talking", "talking"]);
  for (const [verb, activity] of [["resume", "idle"], ["logout", "logged-out"], ["login", "idle"], ["pause", "paused"]]) {
    assert.equal((await cluster.banyan("member", verb, "anna")).activity, activity);
  }
  await call(6);
  await until("the caller is listed", async () => (await cluster.banyan("get", "queues"))[0].waiting === 1);
});
