// The console in Chromium, against three nodes. Each test builds on those before it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, until } from "./cluster.mjs";
import * as day from "./first-day.mjs";
import { addresses, examine, examineAll } from "./views.mjs";

const cluster = new Cluster();
let browser, staff, customer, password, call, callId;

before(async () => {
  await cluster.start(3);
  browser = await launch();
  staff = await Window.open(browser, cluster.url(1));
});

after(async () => {
  await browser?.close();
  cluster.stop();
});

let hasFailed = false;
/** A test that is skipped after a failure, and that reports what the page shows if it fails. */
const step = (name, body) =>
  test(name, async (context) => {
    if (hasFailed) return context.skip();
    try {
      await body(context);
      assert.deepEqual([staff, customer].flatMap((it) => it?.errors ?? []), []);
    } catch (error) {
      hasFailed = true;
      for (const it of [staff, customer].filter(Boolean)) console.error(it.page.url(), it.errors, (await it.page.locator(".content, dialog").allInnerTexts()).join().replace(/\s+/g, " ").slice(-1500));
      throw error;
    }
  });

step("a provider's first day takes clicks alone", async () => {
  const look = (name) => examine(staff, name);
  await staff.sees("Sign in to Banyan");
  await look("sign-in");
  password = await day.signInFirst(staff);
  await day.addCarrier(staff, look);
  await day.addTariff(staff);
  call = await day.addCustomerAndCall(staff, cluster, look);
  callId = await day.readCallAndStatement(staff);
});

step("flows, routes, block lists and tokens are created, and a customer is suspended", async () => {
  await staff.visit("new/flows");
  await staff.fill({ Name: "reception" });
  await staff.click("Add a step");
  await staff.fill({ "Kind of step": "gather", "Kind of target": "device" });
  await staff.apply("Device 1");
  assert.deepEqual((await cluster.banyan("get", "flow", "reception")).steps, [{ gather: { 1: "account:1", default: "again" } }]);
  await staff.visit("new/routes");
  await staff.fill({ Name: "germany", Prefixes: "+49", Carriers: "secret-carrier", Order: "price" });
  await staff.apply("+49");
  await staff.menu("Tokens");
  await staff.click("Add a token");
  await staff.fill({ Name: "billing" });
  await staff.click("Add");
  await staff.sees(/^banyan_\w{48}$/);
  await staff.click("Done");

  await staff.visit("blocklists?list=destinations");
  await staff.click("Block a number");
  await staff.fill({ "Number or prefix": "+49900*" });
  await staff.click("Block");
  await staff.sees("1 blocked destinations");
  await staff.visit("why?trunk=bakery&number=%2B499001234567");
  await staff.sees("It would be rejected with 403");
  for (const [verb, state] of [["Suspend", "Suspended"], ["Resume", "Active"]]) {
    await staff.visit("tenants/bakery");
    await staff.click(verb);
    await staff.click(verb);
    await staff.page.getByText(state, { exact: true }).first().waitFor();
  }
});

step("prices, emergency routing, lists and stock are changed and deleted", async () => {
  await staff.visit("tariffs/secret-deck?search=31");
  await staff.page.getByRole("row", { name: /Netherlands/ }).getByRole("link", { name: "Edit" }).click();
  await staff.fill({ "Price a minute": "0.0045" });
  await staff.apply("0.0045");
  await staff.click("Remove");
  await staff.click("Remove");
  await staff.sees("Nothing matches");
  await staff.click("Edit");
  await staff.fill({ "Monthly fee a number": "0.5" });
  await staff.apply("number_fee");
  const { number_fee, rates } = await cluster.banyan("get", "tariff", "secret-deck");
  assert.deepEqual([number_fee, rates.map((it) => it.prefix)], ["0.5", ["+49"]]);

  await staff.menu("Routes");
  await staff.click("Set them");
  await staff.fill({ "Emergency numbers": "112", Carriers: "nobody" });
  await staff.click("Review changes");
  await staff.page.getByLabel("Carriers").and(staff.page.locator("[aria-invalid]")).waitFor();
  await staff.fill({ Carriers: "secret-carrier" });
  await staff.apply("112");

  await staff.menu("Block lists");
  await staff.click("Load a file");
  await (await staff.field("File")).setInputFiles(cluster.write("spam.csv", "+31600000001\n+31600000002\n"));
  await staff.click("Review changes");
  await staff.sees("Add 2 entries and remove 0?");
  await staff.click("Apply");
  await staff.sees("2 blocked callers");

  await staff.visit("new/numbers");
  await staff.fill({ Number: "+31 20 666 0000", "Last number of a block": "+31206660099" });
  await staff.apply("+31206660099");
  await staff.visit("numbers?unassigned=true");
  await staff.click("Delete these");
  await staff.sees("Delete 1 numbers and blocks?");
  await staff.click("Delete");
  await staff.sees("Nothing matches");
  await staff.visit("tariffs/retail");
  await staff.click("Delete");
  await staff.click("Delete");
  await staff.page.locator("dialog").getByRole("alert").getByText("bakery").waitFor();
  await staff.click("Cancel");
});

step("a customer finds nothing of other tenants, carriers or cost", async () => {
  await cluster.apply(`tenant = [{ name = "secret-tenant" }]\ntrunk = [{ name = "secret-trunk", tenant = "secret-tenant", access.networks = ["192.0.2.1/32"] }]
    number = [{ e164 = "+31207770000", trunk = "secret-trunk" }]`);
  const own = await day.addUser(staff, "owner", "admin", "bakery");
  customer = await Window.open(browser, cluster.url(2));
  const all = [];
  customer.page.on("requestfinished", async (it) => {
    // The page may be closed or reloaded meanwhile.
    if (it.url().includes("/v1/")) all.push(`${it.url()} ${await it.response().then((it) => it.text()).catch(() => "")}`);
  });
  await customer.signIn("owner", own);
  const more = [`calls/${callId}`, "trunks/bakery", "trunks/bakery/edit", "numbers/%2B31205550100/edit", "why?trunk=bakery"];
  await examineAll(customer, "customer", await addresses(customer, more));
  await customer.menu("Prices");
  await customer.sees("0.05 EUR");
  await customer.menu("Numbers");
  await customer.click("Forward");
  await customer.fill({ Number: "+49 30 123456" });
  await customer.click("Forward");
  await customer.sees("Forwarded +4930123456");

  const secrets = new RegExp(`secret[- ](carrier|deck|tenant|trunk|note)|7770000|${NET}.202|"(cost\\w*|margin)":[^n]`);
  assert.ok(all.length > 40 && all.some((it) => it.includes(`"amount":"0.05"`)));
  assert.deepEqual(all.filter((it) => secrets.test(it)), []);
  await customer.visit("nodes");
  await customer.sees("Your role does not include this view");

  await cluster.banyan("user", "set", "owner", "--role", "read");
  await customer.visit("numbers/%2B31205550110/edit");
  await customer.click("Add a target");
  await customer.fill({ Number: "+4930999999" });
  await customer.click("Review changes");
  await customer.sees("it requires the role admin");
  assert.equal(await (await customer.field("Number")).inputValue(), "+4930999999");
  await customer.visit("overview");
});

step("every view of the provider is accessible, and a call is ended from its list", async () => {
  const running = call("--hold", "3600").catch(() => {});
  await staff.menu("Live calls");
  await staff.sees("1 in progress");
  const details = ["tenants/bakery", "trunks/bakery", "gateways/secret-carrier", "tariffs/secret-deck", `calls/${callId}`, "statements/bakery"];
  const forms = ["trunks/bakery/edit", "flows/reception/edit", "import/rates", "why?trunk=bakery&number=%2B4930123456"];
  await examineAll(staff, "provider", await addresses(staff, [...details, ...forms]));

  await staff.visit("nodes");
  const values = (label) => staff.page.locator(`.node dt:text-is("${label}") + dd`).allInnerTexts();
  await until("one of three nodes has the call", async () => (await values("Calls")).sort().join() === "0,0,1");
  await until("each node has room", async () => (await values("Room for")).filter((it) => /^[1-9][\d,]*\smore$/.test(it)).length === 3);

  await customer.page.reload();
  await customer.menu("Live calls");
  await customer.sees("1 in progress");
  assert.equal(await customer.page.getByRole("button", { name: "Hang up" }).count(), 0, "its role is read");
  await staff.menu("Live calls");
  await staff.click("Transfer");
  await staff.fill({ Number: "+49 900 1234567" });
  await staff.click("Transfer");
  await staff.sees("bakery can't call +499001234567");
  await examine(staff, "transfer");
  await staff.page.keyboard.press("Escape");
  await staff.click("Hang up");
  await staff.click("Hang up");
  await staff.sees("No call is in progress");
  await running;
});

step("a form survives a second editor and the end of its session", async () => {
  await staff.visit("trunks/bakery/edit");
  await staff.fill({ "Concurrent calls": "12" });
  const trunk = await cluster.banyan("get", "trunk", "bakery");
  await cluster.banyan("apply", "-f", cluster.write("trunk.json", JSON.stringify({ trunk: [{ ...trunk, default_caller_id: "+31205550110" }] })));
  await staff.click("Review changes");
  await staff.sees("Somebody else has changed default_caller_id");

  ({ password } = await cluster.banyan("user", "set", "anna@example.net", "--reset-password"));
  await staff.sees("Your session has ended");
  await staff.signIn("anna@example.net", password);
  await staff.click("Review changes");
  await staff.sees("Apply these changes?");
  await examine(staff, "difference");
  await staff.click("Apply");
  await staff.sees("The change is applied");
  await until("both changes are stored", async () => {
    const { limits, default_caller_id } = await cluster.banyan("get", "trunk", "bakery");
    return limits.concurrent === 12 && default_caller_id === "+31205550110";
  });
});

step("every open view shows a node's death, and sessions and history outlive it", async (context) => {
  await customer.page.close();
  customer = undefined;
  const { holder } = await cluster.banyan("get", "home", "line-1");
  const pages = [];
  for (const view of ["nodes", "calls", "records", "new/trunks"]) {
    pages.push(await staff.context.newPage());
    await pages.at(-1).goto(`${cluster.url((holder % 3) + 1)}/#${view}`);
    await pages.at(-1).getByText("No alerts").waitFor();
  }
  await staff.page.goto(`${cluster.url(holder)}/#trunks/bakery/edit`);
  await staff.loaded();
  await staff.fill({ "Concurrent calls": "14" });

  cluster.kill(holder);
  const killed = Date.now();
  await Promise.all([staff.sees("does not answer"), ...pages.map((it) => it.getByText(`Node node-${holder} is`).waitFor())]);
  const ms = Date.now() - killed;
  context.diagnostic(`all five views showed it after ${ms} ms`);
  assert.ok(!process.env.BANYAN_PROVE || ms < 5000);
  await pages[0].locator(".takeovers .failed").getByText(`line-1 moved from node-${holder}`).first().waitFor();
  await examine({ page: pages[0] }, "takeover");

  await staff.click("Review changes");
  await staff.sees("The change may not have been made");
  assert.equal(await (await staff.field("Concurrent calls")).inputValue(), "14");
  const other = (holder % 3) + 1;
  assert.equal(await staff.page.getByRole("alert").getByRole("link", { name: `node-${other}` }).getAttribute("href"), `${cluster.url(other)}/`);
  await pages[1].getByRole("link", { name: "Overview" }).click();
  await pages[1].locator(".recent-takeovers").getByText(new RegExp(`node-${holder} (crashed|stopped answering)`)).first().waitFor();
  await examine({ page: pages[1] }, "overview after a takeover");
  await pages[0].getByText("2 of 3 voting nodes answer, which is enough").waitFor();
  // The second call costs 0.05 for each minute that the steps during it have taken.
  const revenue = (await cluster.banyan("get", "cdrs")).reduce((sum, record) => sum + Number(record.amount ?? 0), 0);
  assert.ok(revenue >= 0.1, String(revenue));
  await pages[1].locator(".chart", { hasText: "Revenue" }).getByText(`${revenue.toFixed(2)} EUR`, { exact: true }).waitFor();

  cluster.kill((other % 3) + 1);
  const banner = pages[1].locator(".alerts");
  await banner.getByText("Only 1 of 3 voting nodes answers, and 2 are needed").waitFor();
  assert.doesNotMatch(await banner.innerText(), /quorum/);
});
