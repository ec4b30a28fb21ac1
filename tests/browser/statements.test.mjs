// Closing a month in the console, with records that the node finds in its data directory.

import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, TOKEN } from "./cluster.mjs";
import { examine } from "./views.mjs";

const cluster = new Cluster();
let browser;

after(async () => {
  await browser?.close();
  cluster.stop();
});

// Two months back, it has ended in every time zone.
const today = new Date();
const MONTH = new Date(Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - 2, 15)).toISOString().slice(0, 7);
const record = (seq, tenant, amount) => ({
  seq, id: String(seq).padStart(16, "0"), call_id_a: `a${seq}`, tenant, trunk: `${tenant}_amsterdam_zuid_main`, gateway: "wholesale-carrier-europe", direction: "out", from: "+31201234567", to: `+493012345${seq}`,
  started_at: `${MONTH}-15T05:00:00.000Z`, answered_at: `${MONTH}-15T05:00:01.000Z`, ended_at: `${MONTH}-15T05:01:01.000Z`, duration_ms: 60_000,
  sip_status: 200, attempts: [], amount, currency: "EUR", billed_s: 60, destination: "Germany", mos: 2.6, bad_audio: "caller", events: ["recorded"],
});
const RECORDS = [record(1, "bakery", "1.004"), { ...record(2, "bakery", "0.231"), destination: "France" }, record(3, "cafe", "2"), record(4, "cafe", null)];

/** The amounts in the tiles and tables, sorted. */
async function amounts({ page }) {
  const texts = await page.locator(".tile b, td.number").allInnerTexts();
  return texts.filter((text) => text.includes("EUR")).map((text) => text.replace(/\s/, " ")).sort();
}

test("a month is closed for one customer, and then for all", async () => {
  mkdirSync(join(cluster.dir, "data-1"));
  cluster.write("data-1/cdrs-000000000001.jsonl", RECORDS.map((line) => `${JSON.stringify(line)}\n`).join(""));
  await cluster.start(1);
  await cluster.apply('[[tenant]]\nname = "bakery"\n[[tenant]]\nname = "cafe"\n');
  browser = await launch();
  const staff = await Window.open(browser, cluster.url(1));
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await staff.menu("Statements");
  await staff.sees("No month is closed yet.");

  await staff.visit(`usage?by=destination&tenant=bakery&since=${MONTH}-01`);
  await staff.sees("Rounding");
  // 1.004 and 0.231 are shown as 1.00 and 0.23, and are 1.235 together.
  assert.deepEqual(await amounts(staff), ["0.01 EUR", "0.23 EUR", "1.00 EUR", "1.24 EUR"]);
  await examine(staff, "usage with its total");

  await staff.visit(`statements/bakery?month=${MONTH}`);
  await staff.click("Close this month");
  await staff.sees("Close the month of bakery");
  await staff.fill({ "Your company's name": "Noord <b>BV</b>" });
  await (await staff.field("List each call")).check();
  await examine(staff, "closing a month");
  await staff.click("Preview");
  await staff.sees("Statements to store: 1.");
  await staff.click("Close the month");
  await staff.sees("Number 1 from Noord <b>BV</b>, for the time zone Europe/Amsterdam");
  // 1.004 and 0.231 are 1.235, so one of them is rounded up.
  assert.deepEqual(await amounts(staff), ["1.24 EUR", "0.00 EUR", "1.24 EUR", "0.00 EUR", "0.23 EUR", "1.01 EUR"].sort());
  await examine(staff, "a closed statement");
  await staff.fill({ Amounts: "Exact" });
  await staff.click("Show");
  await staff.sees("1.004 EUR");
  await staff.sees("1.235 EUR");

  await staff.visit(`statements/cafe?month=${MONTH}`);
  await staff.sees("Statement of cafe");
  await staff.click("Charge or credit");
  await staff.fill({ Amount: "0.50", Currency: "EUR", "Text on the statement": "A call without a price", Reference: "T-1" });
  await staff.click("Add it");
  await staff.sees(/2\.50/);

  await staff.menu("Statements");
  await staff.click("Close a month");
  await staff.sees("Close a month for all customers");
  await staff.fill({ Month: MONTH });
  await staff.click("Preview");
  await staff.sees("+4930123454");
  assert.equal(await staff.page.getByRole("cell", { name: "cafe", exact: true }).count(), 2);
  assert.equal(await staff.page.getByRole("group", { name: "Calls without a price" }).getByRole("link").count(), 1);
  await examine(staff, "the preview of a close");
  const closing = staff.page.waitForResponse((response) => response.request().method() === "POST" && response.url().endsWith("/v1/statements"));
  await staff.click("Close the month");
  assert.equal((await (await closing).json()).unrated_ids.length, 1);
  await staff.page.getByRole("link", { name: "2", exact: true }).waitFor();
  await examine(staff, "closed statements");
  await staff.click("2");
  await staff.sees("Number 2 from Noord <b>BV</b>");

  const shown = await staff.page.evaluate(async () => {
    const { money, rounded, roundedDifference } = await import("/console/lib/format.js");
    const sums = [["1.005", "EUR"], ["-0.004", "EUR"], ["1499.5", "JPY"], ["1.2", "KWD"], ["1.2345", "IQD"]].map(([sum, currency]) => rounded(sum, currency));
    return [...sums, money("0.0125", "EUR"), money("3", "JPY"), roundedDifference("1.004", "0.006", "EUR")].join("; ").replaceAll("\u00a0", " ");
  });
  assert.equal(shown, "1.01 EUR; 0.00 EUR; 1,500 JPY; 1.200 KWD; 1.235 IQD; 0.0125 EUR; 3 JPY; 0.99 EUR");

  await staff.menu("Past calls");
  const overflow = await staff.page.getByRole("group", { name: "Past calls" }).evaluate((table) => table.scrollWidth - table.clientWidth);
  assert.equal(overflow, 0, "no column is cut off");
  await examine(staff, "past calls with long names");
  await staff.page.setViewportSize({ width: 390, height: 900 });
  const filters = staff.page.locator(".filters .field").filter({ visible: true });
  assert.equal(await filters.count(), 2);
  await staff.click("More filters");
  assert.equal(await filters.count(), 11);
  await staff.fill({ "Call-ID": "a3" });
  await staff.click("Search");
  await staff.page.getByRole("button", { name: "More filters" }).waitFor();
  assert.equal(await filters.count(), 3, "a filter in use stays in sight");
  assert.deepEqual(staff.errors, []);

  const listed = await cluster.banyan("month", "list");
  assert.deepEqual(listed.map((row) => [row.number, row.tenant, row.total_minor]), [[1, "bakery", 124], [2, "cafe", 250]]);
});
