// Adds a user, and hands over its invitation or its password.

import { ApiError, send } from "../lib/api.js";
import { el, notice, path } from "../lib/dom.js";
import { copyable } from "../lib/files.js";
import { time } from "../lib/format.js";
import { nameInput, newAccount, rightInputs, roleInput, showSecret, tenantInput } from "./accounts.js";
import { ask } from "./dialog.js";

/** @typedef {{name: string, password: string, link?: {secret: string, expires_at: string}, whyNoLink?: string}} Access */

const NAME_HELP = "It can be an e-mail address.";

/** @type {import("./input.js").Input} */
export const PASSWORD_CHOICE = { key: "how", label: "Password", choices: [["link", "The user chooses it, by a link"], ["generated", "Generate one, and show it to me"]] };

/** @param {string} [tenant] The customer whose first user it is. */
export async function addUser(tenant) {
  const access = await ask({
    title: tenant ? `Add a user of ${tenant}` : "Add a user",
    verb: "Add",
    inputs: [nameInput("users", NAME_HELP), roleInput(tenant && "admin"), !tenant && tenantInput(), PASSWORD_CHOICE, ...rightInputs()],
    submit: async ({ how, ...values }) => withLink(await send("POST", "users", { body: newAccount(tenant ? { ...values, tenant } : values) }), how),
  });
  return handOver(access);
}

export async function addAgent() {
  const access = await ask({
    title: "Add an agent's sign-in",
    text: el("p", {}, "The agent gets one page, on which it logs in, pauses and sees who is calling. It sees nothing else."),
    verb: "Add",
    inputs: [{ key: "member", label: "Agent", names: "members", required: true }, nameInput("users", NAME_HELP), PASSWORD_CHOICE],
    submit: async ({ how, ...values }) => withLink(await send("POST", "users", { body: { ...values, role: "agent" } }), how),
  });
  return handOver(access);
}

/**
 * Adds an invitation if one is wanted. Nobody then sees the generated password.
 * @type {(user: Access, how: string) => Promise<Access>}
 */
export async function withLink(user, how) {
  if (how !== "link") return user;
  try {
    return { ...user, link: await send("POST", path`users/${user.name}/invitation`) };
  } catch (error) {
    // The user exists by now, so it must get a way to sign in.
    if (error instanceof ApiError) return { ...user, whyNoLink: error.message };
    throw error;
  }
}

/**
 * Returns whether there was anything to hand over.
 * @param {Maybe<Access>} access
 */
export async function handOver(access) {
  if (!access) return false;
  const { name, password, link, whyNoLink } = access;
  if (!link) {
    await showSecret(`The password of ${name}`, password, whyNoLink && notice("note", `No link could be made: ${whyNoLink}`));
    return true;
  }
  const text = [
    el("p", {}, "Send this link to the user, who then chooses a password. It works once, until ", time(link.expires_at), ", and is not shown again."),
    copyable(`${location.origin}${location.pathname}#invitation=${link.secret}`),
  ];
  await ask({ title: `The invitation of ${name}`, text, verb: "Done", mayCancel: false, submit: async () => true });
  return true;
}
