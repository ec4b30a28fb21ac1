// An invited user chooses a password, sets up a second factor, and signs in at another node.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { after, before, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, TOKEN } from "./cluster.mjs";
import { examine } from "./views.mjs";

const PASSWORD = "grüne Äpfel im Mai";
const BOB = "bakery:bob@bakery.example";
const LOGO = "data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";

const cluster = new Cluster();
const browser = await launch();
const windows = [];
let staff;

/** RFC 6238 and RFC 4226 §5.3, independent of the product's library. */
function totp(key, step, digits = 6) {
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(step));
  const hash = createHmac("sha1", key).update(counter).digest();
  return String((hash.readUInt32BE(hash[19] & 15) & 0x7fffffff) % 10 ** digits).padStart(digits, "0");
}

/** RFC 4648 §6. */
function fromBase32(text) {
  const bits = [...text.replaceAll(" ", "")].map((it) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(it).toString(2).padStart(5, "0")).join("");
  return Buffer.from(bits.match(/.{8}/g).map((it) => parseInt(it, 2)));
}

async function open(url) {
  windows.push(await Window.open(browser, url));
  return windows.at(-1);
}

async function enterPassword(window, Name) {
  await window.sees("Sign in to Acme Voice");
  await window.fill({ Name, Password: PASSWORD });
  await window.click("Sign in");
}

/** Completes the open dialog of a set-up. */
async function enrol(window) {
  await window.page.getByRole("img", { name: "QR code" }).waitFor();
  assert.ok(await (await window.field("Code")).evaluate((input) => input === document.activeElement));
  await examine(window, "set-up of a second factor");
  await window.page.getByText("I can't scan it").click();
  const uri = await window.page.getByRole("link", { name: "Open the app on this device" }).getAttribute("href");
  const key = fromBase32(await window.page.locator("dialog pre").textContent());
  const step = Math.floor(Date.now() / 30_000);
  await window.fill({ Code: totp(key, step + 5) });
  await window.click("Confirm");
  await window.sees("check the clock");
  await window.fill({ Code: totp(key, step) });
  await window.click("Confirm");
  await window.sees("Keep your recovery codes");
  await examine(window, "recovery codes");
  const recoveryCodes = (await window.page.locator("dialog pre").textContent()).split("\n");
  await window.click("Done");
  return { uri, key, step, recoveryCodes };
}

async function enterCode(window, Code, response) {
  await window.sees("Enter your code");
  await window.fill({ Code });
  await window.click("Sign in");
  await window.sees(response);
}

const row = (name) => staff.page.getByRole("row").filter({ hasText: name });

before(async () => {
  await cluster.start(2);
  await cluster.apply('tenant = [{ name = "bakery", self_service = { users = 5 } }]');
  const body = JSON.stringify({ name: "Acme Voice", logo: LOGO, support: "help@acme.example" });
  const branded = await fetch(`${cluster.url(1)}/v1/brand`, { method: "PUT", headers: { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json" }, body });
  assert.equal(branded.status, 200, await branded.text());
  const { password } = await cluster.banyan("user", "create", "anna", "--role", "admin");
  staff = await open(cluster.url(1));
  await staff.signIn("anna", password);
});

after(async () => {
  await browser.close();
  cluster.stop();
  assert.deepEqual(windows.flatMap((it) => it.errors), []);
});

test("the codes of this test are those of RFC 6238 appendix B", () => {
  const key = fromBase32("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ");
  const codes = [59, 1111111109, 20000000000].map((time) => totp(key, Math.floor(time / 30), 8));
  assert.deepEqual(codes, ["94287082", "07081804", "65353130"]);
});

test("an invited user sets up a second factor, and each code signs in once at any node", async () => {
  await staff.menu("Users");
  await staff.click("Add a user");
  await staff.fill({ Name: BOB, Customer: "bakery" });
  await examine(staff, "a new user");
  await staff.click("Add");
  const link = await staff.page.locator("dialog pre").textContent();
  await examine(staff, "an invitation's link");
  await staff.click("Done");
  await row(BOB).getByRole("cell", { name: "Invited", exact: true }).waitFor();

  const bob = await open(link);
  await bob.sees("Welcome to Acme Voice");
  await bob.page.locator("dialog img").waitFor();
  await examine(bob, "an invitation");
  await bob.fill({ "New password": PASSWORD, "Repeat it": "something else" });
  await bob.click("Continue");
  await bob.sees("the two passwords differ");
  await bob.fill({ "Repeat it": PASSWORD });
  await bob.click("Continue");
  await bob.loaded();
  await bob.click("Account");
  await bob.click("Set up");
  await bob.fill({ "Your password": PASSWORD });
  await bob.click("Continue");
  const { uri, key, step, recoveryCodes } = await enrol(bob);
  assert.match(uri, /^otpauth:\/\/totp\/Acme%20Voice:bakery%20bob%40bakery\.example\?secret=[A-Z2-7]{32}&issuer=Acme%20Voice$/);
  await bob.sees("10 left");
  await examine(bob, "an account");

  const elsewhere = await open(link.replace(cluster.url(1), cluster.url(2)));
  await elsewhere.sees("This link does not work any more");
  await elsewhere.click("Continue");
  await enterPassword(elsewhere, BOB);
  await enterCode(elsewhere, totp(key, step), "the code has been used");
  await enterCode(elsewhere, totp(key, step + 5), "the code is wrong");
  await examine(elsewhere, "a wrong code");
  const next = totp(key, Math.max(step + 1, Math.floor(Date.now() / 30_000)));
  await enterCode(elsewhere, next, "Sign out");

  await bob.click("Sign out");
  await bob.sees("Sign in to Acme Voice");
  await examine(bob, "the sign-in");
  assert.equal(await (await bob.field("Name")).inputValue(), BOB);
  assert.doesNotMatch(await bob.page.locator("body").textContent(), /banyan/i);
  await enterPassword(bob, BOB);
  await enterCode(bob, next, "the code has been used");
  await enterCode(bob, recoveryCodes[0], "Sign out");

  await elsewhere.page.evaluate(async (body) => {
    const { attempt } = await import("/console/lib/api.js");
    for (let count = 0; count < 5; count += 1) await attempt("POST", "session", { body }).catch(() => null);
  }, { name: BOB, password: PASSWORD, code: totp(key, step + 9) });
  await staff.page.reload();
  await row(BOB).getByRole("cell", { name: /^Locked/ }).waitFor();
  await examine(staff, "a user who is locked out");
});

test("the first administrator gains the right to play recordings only with the node's token", async () => {
  await row("This is you").getByRole("button", { name: "Rights" }).click();
  await (await staff.field("May play recordings")).check();
  await staff.click("Save");
  await staff.sees("only a user or token with this right can grant it");
  await staff.fill({ "The node's API token": TOKEN });
  await examine(staff, "the first right");
  await staff.click("Save");
  await row("This is you").getByRole("cell", { name: "play", exact: true }).waitFor();
  await row(BOB).getByRole("button", { name: "Rights" }).click();
  await (await staff.field("May play recordings")).check();
  await staff.click("Save");
  await row(BOB).getByRole("cell", { name: "play", exact: true }).waitFor();
  await examine(staff, "users");
});

test("after a reset, a user who must have a second factor sets one up at its sign-in", async () => {
  await row(BOB).getByRole("button", { name: "Reset second factor" }).click();
  await staff.click("Reset");
  await row(BOB).getByRole("cell", { name: "Password", exact: true }).waitFor();
  await staff.menu("Changes");
  await row("reset the second factor").getByRole("cell", { name: "anna", exact: true }).waitFor();
  await staff.menu("Users");
  await staff.click("Require a second factor");
  await staff.fill({ "Required of": "everybody" });
  await examine(staff, "who must have a second factor");
  await staff.click("Save");
  await staff.sees("Your session has ended");

  const bob = await open(cluster.url(2));
  await enterPassword(bob, BOB);
  await bob.sees("Acme Voice requires a code at each sign-in");
  await enrol(bob);
  await bob.loaded();
  await bob.click("Account");
  await bob.sees("10 left");
  assert.equal(await bob.page.getByRole("button", { name: "Turn off" }).count(), 0);
});
