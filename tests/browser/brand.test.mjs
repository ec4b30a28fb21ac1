// The provider brands its portal, and no page of a customer names the product.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, NET, TOKEN, until } from "./cluster.mjs";
import { Phone } from "./phone.mjs";
import { addresses, examine } from "./views.mjs";

const source = (path) => readFileSync(new URL(`../../crates/api/web/console/${path}`, import.meta.url), "utf8");
// Node.js before 20.19 takes a .js file for CommonJS.
const load = (path) => import(`data:text/javascript,${encodeURIComponent(source(path))}`);
const [{ accents }, { brand, branded }] = await Promise.all([load("lib/colours.js"), load("lib/wording.js")]);

const [NAME, NUMBER] = ["Noord <Telecom>", "+31205550100"];
const cluster = new Cluster();
const [browser, carrier, pbx] = await Promise.all([launch(), Phone.start(`${NET}.202`), Phone.start(`${NET}.201`)]);

after(async () => {
  await browser.close();
  [carrier, pbx, cluster].forEach((one) => one.stop());
});

const RESOURCES = `
tenant = [{ name = "bakery", credit = "10", self_service = { users = 3, tokens = 1, flows = 2, schedules = 1, members = 5, groups = 2 } }]
tariff = [{ name = "retail", currency = "EUR", trunk_fee = "6.20", rates = [{ prefix = "+31", per_minute = "0.0125" }] }]
trunk = [{ name = "shop", tenant = "bakery", tariff = "retail", delivery.targets = ["sip:pbx@${NET}.201:5080"] }]
number = [{ e164 = "${NUMBER}", trunk = "shop" }]
member = [{ name = "bakery.ben", agent = true, trunk = "shop", target = "sip:ben@${NET}.201:5080" }]
group = [{ name = "bakery.sales", tenant = "bakery" }]
flow = [{ name = "bakery.line", tenant = "bakery", steps = [{ queue = { name = "orders", targets = ["group:bakery.sales"] } }] }]
gateway = [{ name = "carrier", targets = ["sip:${NET}.202:5080"], networks = ["${NET}.202/32"] }]`;

const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 48 32" onload="fetch('/ran')"><script>fetch("/ran")</script>
<circle cx="16" cy="16" r="14" fill="#ffd400"/><path d="M20 4h26L33 28z" fill="#123"/></svg>`;

/** The page with its title, its attributes and what is folded. */
async function assertUnnamed({ page }, what) {
  assert.deepEqual((await page.content()).match(/.{0,60}banyan.{0,60}/gi), null, what);
}

async function choose(window, name, text) {
  await (await window.field("Logo")).setInputFiles({ name, mimeType: "image/svg+xml", buffer: Buffer.from(text) });
}

test("the provider sets its brand by clicks, and a customer sees only that", async () => {
  await cluster.start(1);
  await cluster.apply(RESOURCES);
  const staff = await Window.open(browser, cluster.url(1));
  const requested = [];
  staff.page.on("request", (request) => requested.push(request.url()));
  await staff.sees("Sign in to Banyan");
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await staff.menu("Brand");
  await choose(staff, "notes.svg", "no image");
  await staff.sees("notes.svg can't be read as an image");
  await choose(staff, "logo.svg", LOGO);
  // Yellow can't be read on white.
  await staff.fill({ Name: NAME, Colour: "#ffd400", "Support address": "ask Anna" });
  await staff.click("Save");
  await staff.sees("write one mail address");
  await staff.fill({ "Support address": "help@noord.example" });
  await staff.click("Save");
  await staff.sees("The brand is saved.");
  await staff.loaded();
  assert.equal(await staff.page.title(), `Brand · ${NAME}`);
  await examine(staff, "the brand");
  await examine(staff, "the brand");
  const signOut = await staff.page.getByRole("button", { name: "Sign out" }).boundingBox();
  assert.ok(signOut.y + signOut.height <= 900, "Sign out is in sight");
  const logo = await fetch(`${cluster.url(1)}/v1/brand/logo`);
  assert.equal(logo.headers.get("content-type"), "image/png");
  assert.ok(!(await logo.text()).includes("script") && !requested.some((url) => url.endsWith("/ran")));

  await carrier.call(cluster.home, NUMBER);
  const [{ id }] = await cluster.banyan("get", "calls");
  const { password } = await cluster.banyan("user", "create", "owner", "--role", "admin", "--tenant", "bakery");
  const owner = await Window.open(browser, cluster.url(1));
  await owner.sees(`Sign in to ${NAME}`);
  await assertUnnamed(owner, "the sign-in");
  await examine(owner, "a branded sign-in");
  await owner.signIn("owner", password);
  assert.equal(await owner.page.getByRole("link", { name: "help@noord.example" }).getAttribute("href"), "mailto:help@noord.example");
  assert.match(await owner.page.locator("link[rel=icon]").getAttribute("href"), /^v1\/brand\/logo/);
  await owner.page.locator("header .brand img").evaluate((image) => image.decode());

  await owner.visit(`calls/${id}`);
  await assertUnnamed(owner, "a live call");
  await owner.click("Hang up");
  await owner.click("Hang up");
  await until("the call has its record", async () => (await cluster.banyan("get", "cdrs")).length === 1);
  await owner.visit(`records/${id}`);
  for (const text of [`Ended by ${NAME}`, "Hung up in the console"]) await owner.sees(text);
  await examine(owner, "a branded call");

  const forms = ["trunks/shop/edit", `numbers/${encodeURIComponent(NUMBER)}/edit`, "flows/bakery.line/edit", "new/schedules", "new/groups", "new/members"];
  const more = [`records/${id}`, "trunks/shop", "groups/bakery.sales", "why?trunk=shop&number=0612345678", "import/agents", "abandoned", "account"];
  // The API's messages for these name commands.
  const failing = ["statements/nobody", "trunks/nothing", "recordings/none", "nowhere"];
  for (const address of await addresses(owner, [...forms, ...more, ...failing])) {
    await owner.visit(address);
    await assertUnnamed(owner, address);
  }
  await owner.menu("Tokens");
  await owner.click("Add a token");
  await owner.fill({ Name: "bakery.crm" });
  await owner.click("Add");
  await owner.sees("The token bakery.crm");
  await assertUnnamed(owner, "a new token");
  await owner.click("Done");

  await cluster.banyan("pay", "bakery", "1250", "EUR", "--id", "INV-1");
  await owner.menu("Statements");
  await examine(owner, "a branded statement");
  const [download] = await Promise.all([owner.page.waitForEvent("download"), owner.click("Download to print")]);
  const printed = download.suggestedFilename() + readFileSync(await download.path(), "utf8");
  assert.ok(printed.includes("Noord &lt;Telecom&gt;") && printed.includes("data:image/png") && !/banyan/i.test(printed));
  const paper = await Window.open(browser, "about:blank");
  await paper.page.setContent(readFileSync(await download.path(), "utf8"));
  await examine(paper, "a branded statement to print");

  const agent = await cluster.banyan("user", "create", "ben", "--agent", "bakery.ben");
  await owner.click("Sign out");
  await owner.signIn("ben", agent.password);
  await owner.sees("help@noord.example");
  await assertUnnamed(owner, "an agent's desk");

  await staff.click("Remove the logo");
  await staff.fill({ Name: "", Colour: "", "Support address": "" });
  await staff.click("Save");
  await staff.page.getByRole("link", { name: "Banyan", exact: true }).waitFor();
  assert.equal((await fetch(`${cluster.url(1)}/v1/brand/logo`)).status, 404);
  assert.deepEqual([...staff.errors, ...owner.errors], []);
});

test("any colour leaves links and buttons readable, as axe-core measures it", async () => {
  const window = await Window.open(browser, "about:blank");
  const levels = ["00", "77", "ff"];
  const colours = levels.flatMap((red) => levels.flatMap((green) => levels.map((blue) => `#${red}${green}${blue}`)));
  const samples = colours.map(accents).flatMap(({ accent, fill }) =>
    [fill, "var(--page)", "var(--surface)", "var(--raised)"].map((behind) => `<p style="color: ${accent}; background: ${behind}">A link</p>`)
      .concat(`<p style="color: var(--on-accent); background: ${accent}">A button</p>`));
  await window.page.setContent(`<html lang="en"><title>Colours</title><style>${source("style/base.css")}</style><main>${samples.join("")}</main>`);
  // One is light, and one is dark.
  await examine(window, "colours");
  await examine(window, "colours");
});

test("a customer's message keeps its cause, and loses the command", () => {
  brand.name = "Noord";
  for (const [message, shown] of [
    ["no call has the id 7; `banyan calls` lists the live calls", "no call has the id 7"],
    ["nothing is decided; try again. `banyan node status` shows which voters are missing", "nothing is decided; try again"],
    ["use another token (`banyan token create`)", "use another token"],
    ["the provider ends that with `banyan resume`", "the provider ends that"],
    ["`banyan trace 7` shows it", ""],
    ["Narrow the search, or use `banyan get cdrs -o csv`.", "Narrow the search."],
    ["If not, Banyan makes the offer, and sends Banyan-Signature.", "If not, Noord makes the offer, and sends Banyan-Signature."],
  ]) assert.equal(branded(message), shown);
});
