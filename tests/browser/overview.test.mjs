// A number is sold from stock and given opening hours. Its customer's overview then agrees with its queue.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { BINARY, Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { examine } from "./views.mjs";

const [SHOP, QUEUE, MOBILE] = ["+31205550100", "+31205550107", "+31612340001"];
const CALLERS = ["+31309990001", "+31309990002", "+31309990003"];
const cluster = new Cluster();
const [browser, carrier, pbx] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, pbx, cluster].forEach((one) => one.stop());
});

const trunk = (user) => `trunk = [{ name = "bakery", tenant = "bakery", limits.concurrent = 1, delivery.targets = ["sip:${user}@${NET}.201:5080"] }]`;
const day = (offset) => new Date(Date.now() + offset * 86_400_000).toISOString().slice(0, 10);
const schedule = (holidays) => `schedule = [{ name = "office", tenant = "bakery", time_zone = "UTC", hours = ["mon-sun 00:00-24:00"], holidays = [${holidays}] }]`;
const RESOURCES = `
tenant = [{ name = "bakery" }]
${trunk("old")}
${schedule("")}
number = [{ e164 = "${SHOP}", last = "+31205550109" }]
flow = [{ name = "support", tenant = "bakery", steps = [{ queue = { name = "orders", targets = ["sip:agent@${NET}.201:5080"] } }] }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

async function signIn(Token) {
  const window = await Window.open(browser, cluster.url(1));
  await window.page.getByText("Use an API token instead").click();
  await window.fill({ Token });
  await window.click("Sign in");
  await window.loaded();
  return window;
}

const row = ({ page }, number) => page.getByRole("row").filter({ has: page.getByRole("link", { name: number, exact: true }) });
const press = (window, number, name) => row(window, number).getByRole("button", { name }).click();
const tile = ({ page }, label) => page.locator(".tile").filter({ has: page.getByText(label, { exact: true }) });
const ended = (count) => until(`${count} calls have records`, async () => (await cluster.banyan("get", "cdrs")).filter((call) => call.to === QUEUE).length === count);

async function sell(staff) {
  await staff.menu("Numbers");
  await press(staff, SHOP, "Assign");
  await staff.fill({ Trunk: "bakery" });
  await examine(staff, "assign");
  await staff.click("Assign");
  await press(staff, "+31205550101", "Assign");
  await staff.fill({ Trunk: "bakery", Number: "020 555 0170" });
  await staff.click("Assign");
  await staff.sees("Write a number from +31205550101 to +31205550109");
  await staff.fill({ Number: "020 555 0107" });
  await staff.click("Assign");
  await row(staff, QUEUE).waitFor();
  await examine(staff, "stock");
  const numbers = (await cluster.banyan("get", "numbers")).map(({ e164, last, trunk }) => [e164, last ?? null, trunk ?? null]);
  assert.deepEqual(numbers, [[SHOP, null, "bakery"], ["+31205550101", "+31205550109", null], [QUEUE, null, "bakery"]]);
}

async function expectCall(phone, user) {
  const call = await carrier.call(cluster.home, SHOP);
  await call.hangUp();
  await until("the channel is free", async () => (await cluster.banyan("get", "calls")).length === 0);
  assert.deepEqual(phone.called.splice(0), [user]);
  assert.deepEqual([...carrier.called, ...pbx.called], []);
}

async function setOpeningHours(customer) {
  await customer.menu("Numbers");
  await press(customer, SHOP, "Hours");
  await customer.click("Save");
  await customer.sees("Choose a schedule");
  await customer.fill({ Schedule: "office", Number: "+31 6 1234 0001" });
  await examine(customer, "opening hours");
  await customer.click("Save");
  await row(customer, SHOP).getByText(`${MOBILE} outside office`).waitFor();
  await examine(customer, "numbers with opening hours");
  await cluster.apply(trunk("new"));
  await expectCall(pbx, "new");

  // A forward for a day must not cost the opening hours.
  await press(customer, SHOP, "Forward");
  await customer.fill({ Number: "+31612340002" });
  await customer.click("Forward");
  await press(customer, SHOP, "Switch back");
  await customer.click("Switch back");
  await row(customer, SHOP).getByText("its trunk").waitFor();
  await cluster.apply(schedule(`"${day(-1)}..${day(2)}"`));
  await expectCall(carrier, MOBILE);

  await press(customer, SHOP, "Hours");
  assert.equal(await (await customer.field("Number")).inputValue(), MOBILE);
  await customer.fill({ Schedule: "" });
  await customer.click("Save");
  await row(customer, SHOP).getByText("outside office").waitFor({ state: "detached" });
  await expectCall(pbx, "new");
}

/** "Hours" and "Forward" share one list, in which the first entry that applies gets the call. */
async function combineHoursAndForward(customer) {
  const [night, away] = [`number:${MOBILE} outside office`, "number:+31612340002"];
  const begin = async (forward) => {
    await cluster.apply(`number = [{ e164 = "${SHOP}", trunk = "bakery", forward = ${JSON.stringify(forward)} }]`);
    await customer.visit("numbers");
  };
  const finish = async (verb) => {
    await customer.click(verb);
    await customer.page.locator("dialog[open]").waitFor({ state: "detached" });
    return (await cluster.banyan("get", "number", SHOP)).forward;
  };
  for (const forward of [[night, away], [away, night]]) {
    await begin(forward);
    await press(customer, SHOP, "Hours");
    await customer.sees(forward[0] === away ? "also comes first while it is closed" : "calls go to +31612340002, or else its trunk");
    assert.deepEqual(await finish("Save"), forward);
  }

  await begin([away]);
  await press(customer, SHOP, "Hours");
  await customer.fill({ Schedule: "office", Number: MOBILE });
  assert.deepEqual(await finish("Save"), [night, away]);
  await expectCall(carrier, MOBILE);

  await begin([night]);
  await press(customer, SHOP, "Forward");
  const when = await customer.field("When");
  await when.waitFor();
  assert.deepEqual(await when.locator("option").allInnerTexts(), ["Always", "During office"]);
  await customer.fill({ "Kind of target": "text", "As text": `${away} outside office` });
  await customer.click("Forward");
  await customer.sees("Set the target for closed hours with Hours");
  await customer.fill({ "As text": away, When: "during office" });
  assert.deepEqual(await finish("Forward"), [`${away} during office`, night]);
  await press(customer, SHOP, "Switch back");
  await customer.sees("Its opening hours stay.");
  assert.deepEqual(await finish("Switch back"), [night]);
}

/** Of three callers, one is served and two give up. */
async function watchQueue(customer) {
  await cluster.apply(`number = [{ e164 = "${QUEUE}", trunk = "bakery", delivery = ["flow:support"] }]`);
  await customer.menu("Overview");
  const served = await carrier.call(cluster.home, QUEUE, CALLERS[0]);
  await until("the agent has answered", async () => (await cluster.banyan("get", "calls"))[0].stage === "answered");
  const impatient = [await carrier.call(cluster.home, QUEUE, CALLERS[1]), await carrier.call(cluster.home, QUEUE, CALLERS[2])];
  await tile(customer, "Of these, in a queue").getByText("2", { exact: true }).waitFor();
  assert.equal(await tile(customer, "Calls in progress").locator("b").innerText(), "3");
  for (const [at, call] of impatient.entries()) {
    await call.hangUp();
    await ended(at + 1);
  }
  await served.hangUp();
  await ended(3);

  await cluster.apply(trunk("new").replace("concurrent = 1", "concurrent = 0"));
  const waiting = await carrier.call(cluster.home, QUEUE);
  await customer.visit("overview");
  await tile(customer, "Of these, in a queue").getByText("1", { exact: true }).waitFor();
  await customer.sees("No channel is in use");
  const figures = async (label) => (await tile(customer, label).innerText()).split(/\s+/).join(" ");
  assert.deepEqual([await figures("Answered"), await figures("Gave up")], ["Answered 1 33.3 %", "Gave up 2 66.7 %"]);
  assert.equal(await customer.page.locator(".chart", { hasText: "Answered" }).count(), 0);
  await examine(customer, "customer's overview");

  await customer.click("Who gave up");
  await customer.sees("The newest first");
  await customer.loaded();
  assert.deepEqual(await customer.page.locator("tbody td:nth-child(2)").allInnerTexts(), [CALLERS[2], CALLERS[1]]);
  await examine(customer, "who gave up");
  const [download] = await Promise.all([customer.page.waitForEvent("download"), customer.click("Export CSV")]);
  const [header, ...lines] = readFileSync(await download.path(), "utf8").trim().split("\r\n");
  assert.equal(header, "ended,caller,called,queue,waited_s");
  const fields = lines.map((line) => /^\d{4}-\d\d-\d\d \d\d:\d\d,(.*),\d+$/.exec(line)[1]);
  assert.deepEqual(fields, [`${CALLERS[2]},${QUEUE},orders`, `${CALLERS[1]},${QUEUE},orders`]);
  await waiting.hangUp();
}

async function typeAsPeopleDo(staff) {
  await staff.visit("trunks/bakery/edit");
  await staff.fill({ Country: "nl", "Default caller ID": "front desk" });
  await staff.click("Review changes");
  await staff.sees("is neither a telephone number nor a name without spaces");
  await staff.fill({ "Default caller ID": "020 555 0100" });
  await staff.apply("0205550100");
  const { country, default_caller_id } = await cluster.banyan("get", "trunk", "bakery");
  assert.deepEqual([country, default_caller_id], ["NL", "0205550100"]);

  await staff.visit("new/tariffs");
  await staff.fill({ Name: "retail", Currency: "eur", "Minimum charge": "0,03", "Monthly fee a trunk": "1,000" });
  await staff.click("Review changes");
  await staff.sees("1,000 is not a valid amount");
  await staff.fill({ "Monthly fee a trunk": "6,20" });
  await staff.apply("0.03");
  const { currency, minimum, trunk_fee } = await cluster.banyan("get", "tariff", "retail");
  assert.deepEqual([currency, Number(minimum), Number(trunk_fee)], ["EUR", 0.03, 6.2]);
}

async function askDoctor(staff) {
  const { findings } = await (await fetch(`${cluster.url(1)}/v1/doctor`, { headers: { Authorization: `Bearer ${TOKEN}` } })).json();
  await staff.menu("Overview");
  await staff.click("Check the cluster");
  await staff.sees("run at least three nodes");
  assert.equal(await staff.page.locator(".steps li").count(), findings.filter(({ result }) => result !== "ok").length);
  assert.equal(await staff.page.getByText("in the last 24 hours").count(), 0);
  await examine(staff, "provider's overview");
  await staff.menu("Doctor");
  assert.equal(await staff.page.locator(".steps li").count(), findings.length);
  await examine(staff, "doctor");
  await staff.menu("Nodes");
  await staff.sees("The only voting node answers.");
}

async function loseService(customer) {
  const secret = (await cluster.banyan("token", "create", "watch", "--tenant", "bakery")).secret;
  const status = () => spawnSync(BINARY, ["--endpoint", cluster.url(1), "--token", secret, "status"], { encoding: "utf8" });
  /** The banner and the command both have this problem, and no other. */
  async function reported(words) {
    await customer.sees(words);
    await customer.sees("1 alert");
    const { status: code, stdout } = status();
    assert.ok(code === 1 && stdout.startsWith("Your service has 1 problem.") && stdout.includes(words), stdout);
    assert.deepEqual((await cluster.banyan("get", "alerts")).filter(({ kind }) => kind === "tenant"), [], "the provider gets no alert");
  }
  await customer.menu("Overview");
  await cluster.banyan("suspend", "tenant", "bakery");
  await reported("account is suspended");
  await examine(customer, "a suspended customer's overview");
  await cluster.apply('tenant = [{ name = "bakery", credit = "0" }]');
  await reported("balance is used up");
  // It is shown as 0.00.
  await cluster.banyan("pay", "bakery", "0.004", "EUR", "--id", "first");
  await reported("balance is used up");
  await cluster.banyan("pay", "bakery", "1200.005", "EUR", "--id", "invoice-2026-000123");
  await customer.sees("No alerts");
  assert.equal(status().status, 0);
  await customer.menu("Balance");
  await customer.page.setViewportSize({ width: 390, height: 900 });
  assert.equal(await customer.page.getByRole("group", { name: "Payments" }).evaluate((table) => table.scrollWidth - table.clientWidth), 0);
  await examine(customer, "a customer's balance");
}

test("stock is sold, opening hours follow the trunk, and the overview agrees with the queue and the doctor", async () => {
  await cluster.start(1);
  await cluster.apply(RESOURCES);
  const staff = await signIn(TOKEN);
  await sell(staff);
  const customer = await signIn((await cluster.banyan("token", "create", "owner", "--role", "admin", "--tenant", "bakery")).secret);
  await setOpeningHours(customer);
  await combineHoursAndForward(customer);
  await watchQueue(customer);
  await typeAsPeopleDo(staff);
  await askDoctor(staff);
  await loseService(customer);
  assert.deepEqual([...staff.errors, ...customer.errors], []);
});
