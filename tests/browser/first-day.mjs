// A provider's first day, by clicks alone. The prices are those of docs/start/first-day.md.

import assert from "node:assert/strict";

import { NET, TOKEN } from "./cluster.mjs";

export const MARKUP = `<img src=x onerror="throw 1">Noord`;
const DECK = "Rates of Secret Carrier\n\nDestination;Dial code;Peak;Off-peak;Billing\nGermany;49;0,006;0,005;1/1\nNetherlands;31;0,004;0,003;1/1\n";

/** Returns the password. */
export async function addUser(window, Name, Role, Customer = "") {
  await window.menu("Users");
  await window.click("Add a user");
  await window.fill({ Name, Role, Customer, Password: "generated" });
  await window.click("Add");
  const password = await window.page.locator("dialog pre").textContent();
  await window.click("Done");
  return password;
}

export async function signInFirst(window) {
  await window.page.getByText("Use an API token instead").click();
  await window.fill({ Token: TOKEN });
  await window.click("Sign in");
  const password = await addUser(window, "anna@example.net", "admin");
  await window.click("Sign out");
  await window.signIn("anna@example.net", password);
  return password;
}

async function drop({ page }, name, text) {
  const transfer = ([name, text]) => {
    const data = new DataTransfer();
    data.items.add(new File([text], name));
    return data;
  };
  await page.getByText("CSV, XLSX or zip").dispatchEvent("drop", { dataTransfer: await page.evaluateHandle(transfer, [name, text]) });
}

export async function addCarrier(window, look) {
  await window.menu("Tariffs");
  await window.click("Import a rate deck");
  await window.fill({ Tariff: "secret-deck", Currency: "EUR" });
  await drop(window, "photo.png", "\u0089PNG\r\n\u001a\n\0\0\0");
  await window.page.getByRole("main").getByRole("alert").waitFor();
  await drop(window, "deck.csv", DECK);
  await window.sees("Dial code");
  await window.fill({ "Role of column C": "per_minute", "Role of column D": "ignore" });
  await window.sees("What will change");
  await window.page.getByRole("cell", { name: "0.006", exact: true }).waitFor();
  await look("import-preview");
  await window.click("Import");
  await window.sees("0.006 EUR");

  await window.menu("Carriers");
  await window.click("Add a carrier");
  await window.fill({ Name: "secret-carrier", "SIP addresses": `sip:${NET}.202:5080`, "Source addresses": `${NET}.202/32`, Tariff: "secret-deck" });
  await window.page.getByText("Probe", { exact: true }).click();
  await window.fill({ Interval: "0s" });
  await window.apply("secret-deck");
}

export async function addTariff(window) {
  await window.menu("Tariffs");
  await window.click("Add a tariff");
  await window.fill({ Name: "retail", Currency: "EUR", Increments: "60/60", "Monthly fee a trunk": "6.20" });
  await window.apply("60, 60");
  await window.click("Add a rate");
  await window.fill({ Prefix: "+49", Destination: "Germany", "Price a minute": "0.05" });
  await window.apply("rates.+49");
}

export async function addCustomerAndCall(window, cluster, look) {
  await window.menu("Customers");
  await window.click("Add a customer");
  await window.fill({ Name: "bakery", Company: MARKUP, Tariff: "retail", Credit: "0", "Concurrent calls": "many", "Default caller ID": "+31205550100" });
  await window.click("Review changes");
  await window.page.getByLabel("Concurrent calls").and(window.page.locator("[aria-invalid]")).waitFor();
  await look("add-customer-error");
  await window.fill({ "Concurrent calls": "10" });
  await window.apply("limits.concurrent");
  assert.equal((await cluster.banyan("get", "trunk", "bakery")).refuse_unrated, true);
  await window.sees("The PBX has not registered yet");
  const settings = await window.page.locator("pre").textContent();
  assert.ok(settings.includes(cluster.home) && settings.includes("sip.example.net"), settings);
  const pbx = ["--target", cluster.home, "--listen", `${NET}.201:5080`, "--username", "bakery", "--password", /Password +(\w+)/.exec(settings)[1]];
  // Its own number rings at the PBX, once there is one. Until then a call fails, but the PBX registers.
  const registering = cluster.banyan("load", pbx, "--register", "--to", "+4930123456", "--calls", "2", "--rate", "0.2").catch(() => {});
  await window.sees("The PBX has registered from");
  await window.sees("The last call got 402");
  await look("pbx-settings");
  await registering;

  await window.click("Import numbers");
  await window.fill({ Country: "NL" });
  await drop(window, "numbers.csv", "Number;Note\n020 555 0100;secret note\n+31205550110 - +31205550139;\n");
  await window.sees("What will change");
  await window.click("Import");
  await window.click("Next page");
  await window.sees("+31205550139");

  await window.menu("Customers");
  await window.click("bakery");
  await window.click("Record a payment");
  await window.fill({ Amount: "20", Reference: "INV-1" });
  await window.click("Record");
  await window.sees("20.00 EUR");

  const call = (...more) => cluster.banyan("load", pbx, "--callee", `${NET}.202:5080`, "--to", "+4930123456", "--calls", "1", "--media", more);
  await window.menu("Trunks");
  await window.click("bakery");
  assert.equal((await call("--hold", "2.5")).completed, 1);
  await window.sees("A call was answered");
  return call;
}

export async function readCallAndStatement(window) {
  await window.menu("Past calls");
  const row = window.page.getByRole("row", { name: /Answered/ });
  assert.match(await row.textContent(), /\+4930123456.*0\.05\sEUR.*secret-carrier/);
  const download = async (name) => {
    const [file] = await Promise.all([window.page.waitForEvent("download"), window.click(name)]);
    return Buffer.concat(await (await file.createReadStream()).toArray());
  };
  assert.equal((await download("Export CSV")).toString().trim().split("\r\n").length, 1 + 3);
  await row.getByRole("link").first().click();
  await window.sees("BYE to the callee");
  const rungs = await window.page.locator(".arrow").allTextContents();
  for (const rung of ["INVITE (SDP) from the caller", "INVITE (SDP) to the callee", "200 OK (SDP) to the caller"]) assert.ok(rungs.includes(rung), rungs.join());
  // The first block of pcapng is a Section Header Block.
  assert.equal((await download("Download pcap")).readUInt32BE(0), 0x0a0d0d0a);
  const id = window.page.url().split("/").pop();

  await window.menu("Customers");
  await window.click("bakery");
  await window.page.getByRole("heading", { name: MARKUP }).waitFor();
  await window.click("Statement");
  await window.sees("19.95 EUR");
  assert.match((await download("Download to print")).toString(), /&lt;img src=x.*Germany/s);
  return id;
}
