// Each view with 10,000 trunks, 1,000,000 numbers and 10,000 live calls: the bytes of a first visit, and its time.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { BINARY, Cluster, NET, until } from "./cluster.mjs";
import { addresses } from "./views.mjs";

const each = (count, line) => Array.from({ length: count }, (_, n) => line(n)).join("\n");

async function fill(cluster) {
  await cluster.apply(`[[tariff]]\nname = "retail"\ncurrency = "EUR"\nrates = [${each(50_000, (n) => `{ prefix = "+49${n + 10}", per_minute = "0.01" },`)}]
    [[gateway]]\nname = "carrier"\ntargets = ["sip:${NET}.202:5080"]\nprobe.interval = "0s"\nmedia.mode = "direct"
    ${each(10_000, (n) => `[[tenant]]\nname = "c${n}"\n[[trunk]]\nname = "c${n}"\ntenant = "c${n}"\ntariff = "retail"\nmedia.mode = "direct"
      access.networks = ["${n ? `10.0.${n >> 8}.${n & 255}` : `${NET}.201`}/32"]`)}`);
  for (let part = 0; part < 10; part += 1) {
    await cluster.apply(each(100_000, (n) => `[[number]]\ne164 = "+3120${part}${String(n).padStart(6, "0")}"\ntrunk = "c${n % 10_000}"`));
  }
  const load = ["load", "--target", cluster.home, "--listen", `${NET}.201:5080`, "--callee", `${NET}.202:5080`, "--to", "+4930123456", "--rate", "500"];
  await cluster.banyan(load, "--calls", "5000", "--hold", "0.1");
  const calls = spawn(BINARY, [...load, "--calls", "10000", "--hold", "900"], { stdio: "ignore" });
  await until("all calls are up", async () => (await cluster.banyan("node", "status")).calls === 10_000);
  return calls;
}

test("each view fetches under 200 KB", async (context) => {
  const [cluster, browser] = [await new Cluster().start(1), await launch()];
  let calls;
  context.after(async () => (calls?.kill("SIGKILL"), await browser.close(), cluster.stop()));
  calls = await fill(cluster);
  const ofBoth = ["trunks/c0", "trunks/c0/edit", "numbers?prefix=31209", "calls?number=%2B4930123456", "records?status=5xx", "overview?period=month", "why?trunk=c0"];
  const ofProvider = ["tenants/c0", "tenants?search=c9999", "trunks?search=c9999", "numbers?tenant=c9999", "numbers?unassigned=true", "tariffs/retail?search=4950009", "gateways/carrier", "add-customer"];
  for (const [name, tenant, more] of [["provider", [], ofProvider], ["customer", ["--tenant", "c0"], []]]) {
    const { password } = await cluster.banyan("user", "create", name, "--role", "admin", tenant);
    const window = await Window.open(browser, cluster.url(1));
    await window.signIn(name, password);
    for (const address of await addresses(window, [...ofBoth, ...more])) {
      await window.page.goto("about:blank");
      await window.page.goto(`${cluster.url(1)}/#${address}`, { waitUntil: "commit" });
      const isLoaded = () => document.querySelector("h1") && !document.querySelector("[aria-busy]") && performance.now();
      const ms = await (await window.page.waitForFunction(isLoaded)).jsonValue();
      const bytes = await window.page.evaluate(() => performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), 0));
      context.diagnostic(`${name} ${address}: ${Math.round(ms)} ms, ${Math.round(bytes / 1000)} KB`);
      assert.deepEqual(await window.page.getByRole("main").getByRole("alert").allTextContents(), [], address);
      assert.ok(bytes < 200_000, `${address}: ${bytes}`);
    }
    await window.context.close();
  }
});
