// What the views of users and tokens share.

import { ApiError, allowance, attempt, client, isProvider, send } from "../lib/api.js";
import { el } from "../lib/dom.js";
import { copyable } from "../lib/files.js";
import { time } from "../lib/format.js";
import { action, ask } from "./dialog.js";
import { named } from "./resources.js";

/** @type {(kind: string, help?: string) => import("./input.js").Input} */
export function nameInput(kind, help = "") {
  const prefix = allowance(kind)?.prefix;
  return { key: "name", label: "Name", required: true, value: prefix, help: prefix ? `Keep \`${prefix}\` and add a name. ${help}` : help };
}

/** @type {(value?: string) => import("./input.js").Input} */
export const roleInput = (value) => ({
  key: "role",
  label: "Role",
  value,
  choices: [
    ["read", "read: looks at everything"],
    ["operate", isProvider() ? "operate: also ends calls, suspends, takes payments" : "operate: also places, transfers and ends calls"],
    ["admin", "admin: also changes settings"],
  ],
});

/** @returns {import("./input.js").Input | false} */
export const tenantInput = () =>
  isProvider() && { key: "tenant", label: "Customer", names: "tenants", help: "Limits it to this customer's own things. Empty: the provider's staff." };

/** @returns {import("./input.js").Input} */
export const searchInput = () => ({ key: "search", label: isProvider() ? "Name or customer" : "Name", type: "search" });

/** @type {(account?: Api.Rights) => import("./input.js").Input[]} */
export const rightInputs = (account) => [
  { key: "play_recordings", label: "May play recordings", type: "checkbox", value: String(account?.play_recordings), help: "Also lists and downloads them." },
  { key: "delete_recordings", label: "May delete recordings", type: "checkbox", value: String(account?.delete_recordings), help: lacksRight() ? "You can grant only a right that you have." : undefined },
];

/**
 * The values of a new account's form. Rights that are not granted are left out, since a node of an older release rejects them.
 * @param {Record<string, string>} values
 */
export const newAccount = ({ play_recordings, delete_recordings, tenant, ...rest }) => ({
  ...rest,
  tenant: tenant || null,
  play_recordings: play_recordings ? true : undefined,
  delete_recordings: delete_recordings ? true : undefined,
});

const lacksRight = () => !client.me.play_recordings || !client.me.delete_recordings;

/** @type {(account: Api.Account, address: string) => HTMLElement} */
export const rightsButton = (account, address) =>
  action("Rights", () => ({
    title: `The rights of ${account.name}`,
    verb: "Save",
    inputs: [...rightInputs(account), isProvider() && lacksRight() && NODE_TOKEN],
    done: "The rights are changed.",
    async submit(values) {
      const body = { play_recordings: !!values.play_recordings, delete_recordings: !!values.delete_recordings };
      await (values.token ? sendWithToken(address, body, values.token) : send("PATCH", address, { body }));
      // They may be the client's own, on which the menu depends.
      const { play_recordings, delete_recordings } = await send("GET", "session");
      if (play_recordings !== client.me.play_recordings || delete_recordings !== client.me.delete_recordings) location.reload();
      return true;
    },
  }));

/**
 * The first administrator has no right to pass on, but has installed the node and so knows this token.
 * @type {import("./input.js").Input}
 */
const NODE_TOKEN = {
  key: "token",
  label: "The node's API token",
  type: "password",
  help: "It can grant both rights. On a node, it is in the file that `http.token_file` names, usually `/etc/banyan/api.token`. It is used for this change only.",
};

/** @type {(address: string, body: object, token: string) => Promise<unknown>} */
const sendWithToken = (address, body, token) =>
  attempt("PATCH", address, { body, headers: { Authorization: `Bearer ${token.replace(/[^!-~]/g, "")}` } }).catch((error) =>
    Promise.reject(error instanceof ApiError && error.status === 401 ? new Error("token: it is unknown, or has ended") : error),
  );

/** @returns {(import("./table.js").Column<Api.Account> | false)[]} */
export const accountColumns = () => [
  ["Name", (it) => it.name],
  ["Role", (it) => (it.member ? `agent ${it.member}` : it.role)],
  isProvider() && ["Customer", (it) => named("tenants", it.tenant) ?? "all"],
  ["Recordings", (account) => [account.play_recordings && "play", account.delete_recordings && "delete"].filter(Boolean).join(", "), "wide"],
  ["Created", (it) => time(it.made_at), "wide"],
];

/** @type {(title: string, secret: string, note?: Child) => Promise<unknown>} */
export const showSecret = (title, secret, note) =>
  ask({ title, text: [note, el("p", {}, "Copy it now. It is not shown again."), copyable(secret)], verb: "Done", mayCancel: false, submit: async () => true });
