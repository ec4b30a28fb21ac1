// Drives Debian's Chromium. NODE_PATH names the folder of playwright-core and axe-core.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

import { DEADLINE_MS } from "./cluster.mjs";

export const modules = createRequire(import.meta.url);

export function launch() {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return modules("playwright-core").chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** One person's browser window. */
export class Window {
  /** Script errors, and violations of the content security policy. */
  errors = [];

  static async open(browser, url) {
    const window = new Window();
    window.context = await browser.newContext({ viewport: { width: 1440, height: 900 }, locale: "en-GB", timezoneId: "Europe/Amsterdam" });
    window.context.setDefaultTimeout(DEADLINE_MS);
    // The files of the checkout replace those of the binary, so that a change needs no build.
    if (process.env.BANYAN_WEB) {
      const file = (route) => fileURLToPath(new URL(`../../crates/api/web${new URL(route.request().url()).pathname}`, import.meta.url));
      await window.context.route(/\.(js|css)(\?|$)/, (route) => route.fulfill({ path: file(route) }));
    }
    window.page = await window.context.newPage();
    window.page.on("pageerror", (error) => window.errors.push(error.stack));
    window.page.on("console", (it) => /Content Security Policy|Trusted/.test(it.text()) && window.errors.push(it.text()));
    await window.page.goto(url);
    return window;
  }

  /** The dialog on top, else the page. */
  async scope() {
    const dialogs = this.page.locator("dialog[open]");
    return (await dialogs.count()) ? dialogs.last() : this.page;
  }

  async click(name) {
    const scope = await this.scope();
    await scope.getByRole("button", { name, exact: true }).or(scope.getByRole("link", { name, exact: true })).first().click();
  }

  async menu(name) {
    await this.page.getByRole("navigation", { name: "Views" }).getByRole("link", { name, exact: true }).click();
    await this.page.locator("nav.menu [aria-current]", { hasText: name }).waitFor();
    await this.loaded();
  }

  field = async (label) => (await this.scope()).getByLabel(label, { exact: true }).filter({ visible: true }).first();

  async fill(values) {
    for (const [label, value] of Object.entries(values)) {
      const field = await this.field(label);
      await ((await field.evaluate((it) => it.tagName)) === "SELECT" ? field.selectOption(value) : field.fill(value));
    }
  }

  sees = (text) => this.page.getByText(text).filter({ visible: true }).first().waitFor();

  async signIn(Name, Password) {
    await this.sees("Sign in to ");
    await this.fill({ Name, Password });
    await this.click("Sign in");
    await this.page.locator("dialog", { hasText: "Sign in to " }).waitFor({ state: "detached" });
    await this.loaded();
  }

  /** Reviews the open form, expects these texts in the difference, and applies it. */
  async apply(...texts) {
    await this.click("Review changes");
    const dialog = this.page.locator("dialog[open]");
    await dialog.waitFor();
    for (const text of texts) await dialog.getByText(text).first().waitFor();
    await this.click("Apply");
    await this.page.locator("form.editor").waitFor({ state: "detached" });
    await this.loaded();
  }

  async loaded() {
    await this.page.locator("h1").waitFor();
    await this.page.locator("[aria-busy]").first().waitFor({ state: "detached" });
  }

  async visit(address) {
    await this.page.evaluate((hash) => {
      history.pushState(null, "", hash);
      dispatchEvent(new Event("redraw"));
    }, `#${address}`);
    await this.loaded();
  }
}
