// The tokens with which programs use the API.

import { get, send } from "../lib/api.js";
import { badge, button, heading, path, redraw } from "../lib/dom.js";
import { time } from "../lib/format.js";
import { accountColumns, nameInput, newAccount, rightInputs, rightsButton, roleInput, searchInput, showSecret, tenantInput } from "../parts/accounts.js";
import { action, ask } from "../parts/dialog.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { withLimit } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  /** @param {string | undefined} after */
  async function load(after = "") {
    /** @type {Api.List<Api.Token>} */
    const { items } = await get("tokens");
    const found = items.filter((it) => it.name > after && `${it.name} ${it.tenant ?? ""}`.toLowerCase().includes(page.query.search?.toLowerCase() ?? ""));
    return { items: found.slice(0, PAGE_ROWS), next: found.length > PAGE_ROWS ? found[PAGE_ROWS - 1].name : null };
  }
  /** @param {Api.Token} token */
  const revoke = ({ name }) =>
    action("Revoke", () => ({ title: `Revoke ${name}?`, isDangerous: true, done: `${name} is revoked.`, submit: () => send("DELETE", path`tokens/${name}`) }), "risky");
  return [
    heading("Tokens", withLimit("For programs that use the API.", "tokens"), button("Add a token", add, "primary")),
    filters(page, [searchInput()]),
    list(page, {
      name: "Tokens",
      load,
      none: "There is no token yet.",
      columns: [...accountColumns(), ["Expires", (it) => (it.expired ? badge("Expired", "bad") : (time(it.expires_at) ?? "never")), "wide"], ["", (token) => [rightsButton(token, path`tokens/${token.name}`), revoke(token)]]],
    }),
  ];
}

async function add() {
  const token = await ask({
    title: "Add a token",
    verb: "Add",
    inputs: [nameInput("tokens"), roleInput(), tenantInput(), { key: "expires", label: "Expires", help: "A date, or a time span such as `90d`. Empty: never." }, ...rightInputs()],
    submit: (it) => send("POST", "tokens", { body: { ...newAccount(it), expires: it.expires || null } }),
  });
  if (!token) return;
  await showSecret(`The token ${token.name}`, token.secret);
  redraw();
}
