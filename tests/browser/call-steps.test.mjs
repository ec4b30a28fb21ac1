// The steps and outcomes of real calls in the console: live, past, exported and among the recordings.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { examine } from "./views.mjs";

const [SERVED, IMPATIENT] = ["+31205550100", "+31205550101"];
const cluster = new Cluster();
const [browser, carrier, pbx] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, pbx, cluster].forEach((one) => one.stop());
});

const RESOURCES = `
trunk = [{ name = "agents", limits.concurrent = 1, recording.file = "wav" }]
number = [${[SERVED, IMPATIENT].map((number) => `{ e164 = "${number}", trunk = "agents", delivery = ["flow:reception"] }`)}]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]
[[flow]]
name = "reception"
steps = [{ gather = { timeout = "60s", "1" = "next" } }, { queue = { name = "support", targets = ["sip:agent@${NET}.201:5080"] } }]`;

async function callUntil(number, stage) {
  const reaches = (wanted) => until(`${number} is at the stage ${wanted}`, async () => (await cluster.banyan("get", "calls")).some((call) => call.to === number && call.stage === wanted));
  const call = await carrier.call(cluster.home, number);
  // The menu listens once it sends audio.
  await until("the menu has begun", async () => call.hasAudio());
  await reaches("flow");
  await call.press(1);
  await reaches(stage);
  return call;
}

test("a caller who gives up is seen waiting, found, exported, and has a recording", async () => {
  mkdirSync(join(cluster.dir, "store"));
  await cluster.start(1, '[recording]\ndirectory = "store"');
  await cluster.apply(RESOURCES);
  const served = await callUntil(SERVED, "answered");
  const impatient = await callUntil(IMPATIENT, "waiting");
  const staff = await Window.open(browser, cluster.url(1));
  const rows = (name) => staff.page.getByRole("group", { name, exact: true }).locator("tbody tr");
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await staff.menu("Live calls");
  await examine(staff, "live calls with their stages");
  await rows("Live calls").filter({ hasText: "Waiting" }).getByRole("link", { name: IMPATIENT }).click();
  await staff.sees("Waits in support");
  await examine(staff, "the steps of a live call");

  await impatient.hangUp();
  await served.hangUp();
  await until("both have recordings", async () => (await cluster.banyan("get", "recordings")).filter((file) => file.outcome).length === 2);
  await staff.menu("Past calls");
  await examine(staff, "past calls with their outcomes");
  await staff.fill({ Outcome: "Abandoned", Queue: "support" });
  await staff.click("Search");
  await staff.sees("Waited");
  const [download] = await Promise.all([staff.page.waitForEvent("download"), staff.click("Export CSV")]);
  const [header, ...lines] = readFileSync(await download.path(), "utf8").trim().split("\r\n");
  assert.ok(header.endsWith(",queues,outcome,answered_by,wait_ms,steps"), header);
  assert.deepEqual(lines.map((line) => line.includes(IMPATIENT)), [true]);
  await rows("Past calls").getByRole("link").first().click();
  for (const text of ["Flow reception", "Pressed 1", /Waited in support.*Abandoned/, "The caller hung up"]) await staff.sees(text);
  await staff.loaded();
  await examine(staff, "the steps of an abandoned call");

  await staff.menu("Recordings");
  await examine(staff, "recordings with their calls");
  await staff.fill({ Number: "020 555 0100" });
  await staff.click("Search");
  await rows("Recordings").filter({ hasText: IMPATIENT }).waitFor({ state: "detached" });
  assert.match(await rows("Recordings").innerText(), /\+31309990000\s+\+31205550100\s+\d+:\d\d\s+Answered/);
  assert.deepEqual(staff.errors, []);
  assert.deepEqual((await cluster.banyan("get", "cdrs", "--outcome", "answered")).map(({ to }) => to), [SERVED]);
  assert.deepEqual((await cluster.banyan("get", "recordings", "--number", IMPATIENT)).map(({ outcome }) => outcome), ["abandoned"]);
});
