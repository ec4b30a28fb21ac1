// The people who may sign in.

import { client, get, isProvider, now, send } from "../lib/api.js";
import { badge, button, el, heading, path, redraw } from "../lib/dom.js";
import { time } from "../lib/format.js";
import { accountColumns, rightsButton, roleInput, searchInput } from "../parts/accounts.js";
import { action, ask } from "../parts/dialog.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { PASSWORD_CHOICE, addAgent, addUser, handOver, withLink } from "../parts/new-user.js";
import { withLimit } from "../parts/resources.js";
import { section } from "../parts/section.js";

/** @typedef {Api.Account & {second_factor_at?: string, locked_until?: string, invitation_expires_at?: string}} User */

/** @type {Record<string, string>} */
const REQUIRED_OF = { nobody: "Nobody: each user decides", staff: "The provider's staff", everybody: "Everybody: staff, customers and agents" };

/** @param {Page} page */
export default function view(page) {
  /** @type {(after: string | undefined) => Promise<Api.List<User>>} */
  const load = (after) => get("users", { search: page.query.search, after, limit: PAGE_ROWS });
  const about = withLimit(`${isProvider() ? "Staff and customers" : "People"} who sign in with a password.`, "users");
  return [
    heading("Users", about, button("Add an agent's sign-in", async () => (await addAgent()) && redraw()), button("Add a user", async () => (await addUser()) && redraw(), "primary")),
    isProvider() && section(page, () => get("second-factor"), policy),
    filters(page, [searchInput()]),
    list(page, { name: "Users", load, none: "There is no user yet.", columns: columns() }),
  ];
}

/** @returns {import("../parts/table.js").Column<User>[]} */
function columns() {
  /** @param {User} user */
  const name = (user) => [user.name, el("div", { class: "narrow quiet" }, [user.member ? "agent" : user.role, isProvider() && user.tenant].filter(Boolean).join(" · "), " ", signInState(user))];
  /** @type {import("../parts/table.js").Column<User>[]} On narrow screens, the first column has the most important of them. */
  const details = accountColumns().slice(1).map((column) => column && [column[0], column[1], "wide"]);
  return [["Name", name, "name"], ...details, ["Sign-in", signInState, "wide"], ["", (user) => el("div", { class: "user-buttons" }, buttons(user))]];
}

/** @param {{required_of: string}} policy */
function policy({ required_of }) {
  const change = action("Require a second factor", () => ({
    title: "Who must have a second factor?",
    text: el("p", {}, "Those who have none are signed out, you too, and set it up at their next sign-in. Tokens need none."),
    verb: "Save",
    inputs: [{ key: "required_of", label: "Required of", value: required_of, choices: Object.entries(REQUIRED_OF) }],
    done: "The requirement is saved.",
    submit: (body) => send("PATCH", "second-factor", { body }),
  }));
  return el("div", { class: "actions policy" }, el("span", {}, "A second factor is required of ", el("b", {}, required_of), "."), change);
}

/** @param {User} user */
function signInState({ second_factor_at, locked_until, invitation_expires_at }) {
  if (locked_until) return [badge("Locked", "bad"), el("div", { class: "quiet" }, "Wrong codes; until ", time(locked_until))];
  if (invitation_expires_at) return Date.parse(invitation_expires_at) > now() ? badge("Invited", "note") : badge("Link expired", "bad");
  return second_factor_at ? badge("Second factor", "good") : badge("Password");
}

/** @param {User} user */
function buttons(user) {
  const { name, role } = user;
  const address = path`users/${name}`;
  if (client.me.kind === "user" && client.me.name === name) return [el("span", { class: "quiet" }, "This is you"), isProvider() && rightsButton(user, address)];
  const resetLabel = user.invitation_expires_at ? "Invite again" : "Reset password";
  async function reset() {
    const access = await ask({
      title: user.invitation_expires_at ? `Invite ${name} again?` : `Reset the password of ${name}?`,
      text: el("p", {}, "The user's present password, link and sessions end. A second factor stays."),
      verb: user.invitation_expires_at ? "Invite" : "Reset",
      inputs: [PASSWORD_CHOICE],
      submit: async ({ how }) => withLink(await send("PATCH", address, { body: { reset_password: true } }), how),
    });
    if (await handOver(access)) redraw();
  }
  const resetFactor = () => ({
    title: `Reset the second factor of ${name}?`,
    text: el("p", {}, "The user's sessions end, and its password alone lets it set up a new one. Make sure that it is really this user who asks."),
    verb: "Reset",
    isDangerous: true,
    done: "The second factor is reset.",
    submit: () => send("PATCH", address, { body: { reset_second_factor: true } }),
  });
  return [
    !user.member && action("Change role", () => ({ title: `The role of ${name}`, inputs: [roleInput(role)], done: "The role is changed.", submit: (body) => send("PATCH", address, { body }) })),
    !user.member && rightsButton(user, address),
    button(resetLabel, reset),
    !!user.second_factor_at && action("Reset second factor", resetFactor),
    action("Delete", () => ({ title: `Delete ${name}?`, isDangerous: true, done: `${name} is deleted.`, submit: () => send("DELETE", address) }), "risky"),
  ];
}
