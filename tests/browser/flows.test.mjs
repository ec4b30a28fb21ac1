// A menu with opening hours is built in the console and called. Then its customer changes it, and forwards its number.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { addUser } from "./first-day.mjs";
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
tenant = [{ name = "bakery" }]
trunk = [{ name = "bakery", tenant = "bakery", access.networks = ["${NET}.201/32"], delivery.targets = ["sip:${NET}.201:5080"] }]
number = [{ e164 = "${NUMBER}", trunk = "bakery" }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

/** Twenty seconds of the constant sample 8,000, which is 0xA0 in µ-law (ITU-T G.711, table 2a). */
function wave() {
  const header = Buffer.from("524946460000000057415645666d74201000000001000100401f0000803e0000020010006461746100000000", "hex");
  const samples = Buffer.alloc(320_000, Buffer.from([0x40, 0x1f]));
  header.writeUInt32LE(samples.length + 36, 4);
  header.writeUInt32LE(samples.length, 40);
  return Buffer.concat([header, samples]);
}

/** The innermost of some nested groups of controls. */
const group = ({ page }, ...names) => names.reduce((scope, name) => scope.getByRole("group", { name, exact: true }), page);

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).last().click();

async function set(scope, values) {
  for (const [label, value] of Object.entries(values)) {
    const field = scope.getByLabel(label, { exact: true }).first();
    await ((await field.evaluate((node) => node.tagName)) === "SELECT" ? field.selectOption({ label: value }) : field.fill(value));
  }
}

/** Calls the number, presses a key if one is given once the prompt is heard, and checks who is called. */
async function expectCall(phone, user, key) {
  carrier.audio.length = 0;
  const call = await carrier.call(cluster.home, NUMBER);
  if (key) {
    await until("the prompt is heard", async () => carrier.audio.some((payload) => payload.every((byte) => byte === 0xa0)));
    await call.press(key);
  }
  await until(`${user} is called`, async () => phone.called.length > 0);
  await until("the call is connected", async () => (await cluster.banyan("get", "calls")).every(({ state }) => state === "answered"));
  await call.hangUp();
  assert.deepEqual([...carrier.called.splice(0), ...pbx.called.splice(0)], [user]);
}

async function buildMenu(staff) {
  await staff.menu("Schedules");
  await staff.click("Add a schedule");
  await staff.fill({ Name: "opening", Customer: "bakery", "Time zone": "Europe/Amsterdam", Hours: "mon-sun 00:00-24:00" });
  await staff.apply("Europe/Amsterdam");

  await staff.menu("Flows");
  await staff.click("Add a flow");
  await staff.fill({ Name: "reception", Customer: "bakery" });
  for (const [at, kind] of ["Connect", "Play a prompt", "Menu: wait for a key"].entries()) {
    await staff.click("Add a step");
    await set(group(staff, `Step ${at + 1}`), { "Kind of step": kind });
  }
  await set(group(staff, "Step 1"), { Number: "06-1234 0001", When: "Outside opening" });
  await press(group(staff, "Step 2"), "Upload");
  await (await staff.field("Sound file")).setInputFiles({ name: "welcome.wav", mimeType: "audio/wav", buffer: wave() });
  await staff.click("Upload");
  const listened = staff.page.waitForResponse((response) => response.url().includes("prompts/welcome.wav") && response.request().method() === "GET");
  await press(group(staff, "Step 2"), "Listen");
  assert.equal((await listened).status(), 200);
  await press(group(staff, "Step 2"), "Stop");
  await set(group(staff, "Step 3", "Choice 1"), { "Kind of target": "SIP address", "SIP address": `sales@${NET}.201:port` });
  await press(group(staff, "Step 3"), "Add a choice");
  await set(group(staff, "Step 3", "Choice 2"), { Number: "+31 (0)6 1234 0002", "Ring each for": "long" });

  await staff.click("Review changes");
  await group(staff, "Step 3", "Choice 1").getByText("is not a valid target").waitFor();
  await group(staff, "Step 3", "Choice 2").getByText("expected a duration").waitFor();
  assert.deepEqual(await staff.page.locator("[aria-invalid]").evaluateAll((all) => all.map((field) => field.value)), [`sales@${NET}.201:port`, "long"]);
  await examine(staff, "flow with mistakes");
  await set(group(staff, "Step 3", "Choice 1"), { "SIP address": `sales@${NET}.201:5080` });
  await set(group(staff, "Step 3", "Choice 2"), { "Ring each for": "20 seconds" });
  await staff.page.getByRole("figure").getByText("+31612340002, ringing for 20s").waitFor();
  await staff.apply("0612340001 outside opening");
  assert.deepEqual((await cluster.banyan("get", "flow", "reception")).steps, [
    { connect: "number:0612340001 outside opening" },
    { play: "welcome.wav" },
    { gather: { 1: `sip:sales@${NET}.201:5080`, 2: { targets: ["number:+31612340002"], ring: "20s" }, default: "again" } },
  ]);
  await examine(staff, "flows");

  await staff.menu("Numbers");
  await staff.click(NUMBER);
  await press(group(staff, "Deliver calls to"), "Add a target");
  await set(group(staff, "Deliver calls to"), { "Kind of target": "Flow or menu", "Flow or menu": "reception" });
  await examine(staff, "number");
  await staff.apply("Those of its trunk", "Flow reception");
}

async function forwardAndSwitchBack(customer) {
  await customer.menu("Numbers");
  await customer.click("Forward");
  await customer.fill({ "Kind of target": "address" });
  await customer.fill({ "SIP address": `${NET}.202:5080` });
  await customer.click("Forward");
  await customer.sees("is the address of a gateway");
  await customer.fill({ "Kind of target": "number" });
  await customer.fill({ Number: "06 1234 0003" });
  await examine(customer, "forward");
  await customer.click("Forward");
  await customer.page.getByRole("cell", { name: "Forwarded 0612340003" }).waitFor();
  await examine(customer, "forwarded number");
  await expectCall(carrier, "0612340003");

  await customer.click("Switch back");
  await customer.click("Switch back");
  await customer.page.getByRole("cell", { name: "Flow reception" }).waitFor();
  await expectCall(pbx, "sales", 1);
}

/** 125 silent frames of MPEG-1 Layer III at 48 kHz and 32 kbit/s. Each has 96 bytes and 1,152 samples, so they last 3 s. */
async function uploadMp3(customer) {
  const frame = Buffer.concat([Buffer.from("fffb14c0", "hex")], 96);
  await customer.menu("Flows");
  await customer.click("Upload");
  await (await customer.field("Sound file")).setInputFiles({ name: "winter.mp3", mimeType: "audio/mpeg", buffer: Buffer.alloc(125 * 96, frame) });
  await customer.click("Upload");
  await customer.page.getByRole("row", { name: "winter.wav 0:03" }).waitFor();
}

async function changeMenuAndClose(customer) {
  await customer.menu("Flows");
  await customer.click("reception");
  await set(group(customer, "Step 3", "Choice 2"), { Key: "7" });
  await customer.click("Add a step");
  await set(group(customer, "Step 4"), { "Kind of step": "Wait in a queue", "Kind of target": "Device", Music: "welcome.wav" });
  await examine(customer, "customer's flow");
  await customer.click("Review changes");
  await customer.sees("Apply these changes?");
  await examine(customer, "review of a flow");
  await customer.click("Apply");
  await customer.sees("Wait in a queue");
  await customer.sees("The change is applied");
  await expectCall(carrier, "+31612340002", 7);

  await customer.menu("Schedules");
  await customer.click("opening");
  const day = (offset) => new Date(Date.now() + offset * 86_400_000).toISOString().slice(0, 10);
  await customer.fill({ Holidays: `${day(-1)}..${day(2)}` });
  await customer.apply("holidays");
  await expectCall(carrier, "0612340001");
}

async function meetWarnings(staff, customer) {
  await customer.menu("Flows");
  await customer.click("Delete");
  await customer.sees("flow reception, step 2: there is no prompt");
  await examine(customer, "deleting a prompt");
  await customer.click("Cancel");

  await customer.menu("Numbers");
  await customer.click(NUMBER);
  await set(group(customer, "Deliver calls to"), { When: "Outside opening" });
  await customer.apply("reach nobody while schedule opening is open");

  await staff.menu("Why would it fail?");
  await staff.fill({ "Or from carrier": "carrier", "Dialled number": NUMBER, Time: `${new Date().getFullYear() + 2}-06-01T10:00` });
  await staff.click("Check");
  await staff.sees("It would be rejected with 480");
  await staff.sees("add a target for those times");
  await examine(staff, "a carrier's call");
}

test("a menu with opening hours is built and called, and its customer forwards its number and switches back", async () => {
  await cluster.start(1);
  await cluster.apply(RESOURCES);
  const staff = await Window.open(browser, cluster.url(1));
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await buildMenu(staff);
  await expectCall(pbx, "sales", 1);

  const password = await addUser(staff, "owner", "admin", "bakery");
  const customer = await Window.open(browser, cluster.url(1));
  await customer.signIn("owner", password);
  await forwardAndSwitchBack(customer);
  await uploadMp3(customer);
  await changeMenuAndClose(customer);
  await meetWarnings(staff, customer);
  assert.deepEqual([...staff.errors, ...customer.errors], []);
});
