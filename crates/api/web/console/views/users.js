// The people who may sign in.

import { client, get, isProvider, send } from "../lib/api.js";
import { button, el, heading, path, redraw } from "../lib/dom.js";
import { accountColumns, nameInput, newAccount, rightInputs, rightsButton, roleInput, searchInput, showSecret, tenantInput } from "../parts/accounts.js";
import { action, ask } from "../parts/dialog.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { withLimit } from "../parts/resources.js";

const NAME_HELP = "It can be an e-mail address. A password is generated.";

/** @param {Page} page */
export default function view(page) {
  /** @type {(after: string | undefined) => Promise<Api.List<Api.Account>>} */
  const load = (after) => get("users", { search: page.query.search, after, limit: PAGE_ROWS });
  return [
    heading("Users", withLimit(`${isProvider() ? "Staff and customers" : "People"} who sign in with a password.`, "users"), button("Add an agent's sign-in", addAgent), button("Add a user", add, "primary")),
    filters(page, [searchInput()]),
    list(page, { name: "Users", load, none: "There is no user yet.", columns: [...accountColumns(), ["", buttons]] }),
  ];
}

async function add() {
  const user = await ask({
    title: "Add a user",
    verb: "Add",
    inputs: [nameInput("users", NAME_HELP), roleInput(), tenantInput(), ...rightInputs()],
    submit: (it) => send("POST", "users", { body: newAccount(it) }),
  });
  await showPassword(user);
}

async function addAgent() {
  const user = await ask({
    title: "Add an agent's sign-in",
    text: el("p", {}, "The agent gets one page, on which it logs in, pauses and sees who is calling. It sees nothing else."),
    verb: "Add",
    inputs: [{ key: "member", label: "Agent", names: "members", required: true }, nameInput("users", NAME_HELP)],
    submit: (values) => send("POST", "users", { body: { ...values, role: "agent" } }),
  });
  await showPassword(user);
}

/** @param {Maybe<{name: string, password: string}>} user */
async function showPassword(user) {
  if (!user) return;
  await showSecret(`The password of ${user.name}`, user.password);
  redraw();
}

/** @param {Api.Account} account */
function buttons(account) {
  const { name, role } = account;
  if (client.me.kind === "user" && client.me.name === name) return el("span", { class: "quiet" }, "This is you");
  const address = path`users/${name}`;
  async function reset() {
    const user = await ask({
      title: `Reset the password of ${name}?`,
      text: el("p", {}, "The user's sessions end."),
      verb: "Reset",
      submit: () => send("PATCH", address, { body: { reset_password: true } }),
    });
    if (user) await showSecret(`The new password of ${name}`, user.password);
  }
  return [
    !account.member && action("Change role", () => ({ title: `The role of ${name}`, inputs: [roleInput(role)], done: "The role is changed.", submit: (body) => send("PATCH", address, { body }) })),
    !account.member && rightsButton(account, address),
    button("Reset password", reset),
    action("Delete", () => ({ title: `Delete ${name}?`, isDangerous: true, done: `${name} is deleted.`, submit: () => send("DELETE", address) }), "risky"),
  ];
}
