// A signed-in user's own password and second factor.

import { ApiError, client, get, send } from "../lib/api.js";
import { badge, button, card, el, facts, heading, notice, toast } from "../lib/dom.js";
import { time } from "../lib/format.js";
import { ask } from "../parts/dialog.js";
import { codeInput, drawSecret, enrol } from "../parts/second-factor.js";
import { reloadSection, section } from "../parts/section.js";

/** @typedef {{made_at: Maybe<string>, recovery_codes_left: number, required: boolean}} SecondFactor */

/** @type {import("../parts/input.js").Input} */
const PASSWORD = { key: "password", label: "Your password", type: "password", autocomplete: "current-password", required: true };
const FEW_CODES = 2;

/** @param {Page} page */
export default function view(page) {
  return [heading("Your account", `You sign in as ${client.me.name}.`), cards(page)];
}

/** The same in a dialog, for an agent, who has no other pages. */
export function showAccount() {
  const page = { params: {}, query: {}, signal: new AbortController().signal };
  return ask({ title: "Your account", text: cards(page), verb: "Close", mayCancel: false, submit: async () => true });
}

/** @param {Page} page */
function cards(page) {
  const password = card("Password", el("p", {}, "A new password ends your other sessions."), button("Change password", changePassword));
  return [section(page, () => get("session/second-factor"), secondFactorCard), password];
}

/** @param {SecondFactor} factor */
function secondFactorCard({ made_at, recovery_codes_left, required }) {
  /** @type {(label: string, change: () => Promise<unknown>, look?: string) => HTMLElement} */
  const changeButton = (label, change, look) => button(label, () => change().then(() => reloadSection(node)), look);
  const state = [
    facts([["State", badge("On", "good")], ["Set up", time(made_at)], ["Recovery codes", `${recovery_codes_left} left`]]),
    recovery_codes_left <= FEW_CODES && notice("note", "Replace your second factor to get new recovery codes."),
  ];
  /** @type {HTMLElement} */
  const node = made_at
    ? card("Second factor", state, changeButton("Replace", () => setUp(true)), !required && changeButton("Turn off", turnOff, "risky"))
    : card("Second factor", el("p", {}, "It is off. With it, signing in also needs a code from an app on your phone."), changeButton("Set up", () => setUp(false), "primary"));
  return node;
}

/** @param {boolean} hasOne */
async function setUp(hasOne) {
  const begun = await ask({
    title: "Confirm your password",
    verb: "Continue",
    inputs: [PASSWORD],
    async submit({ password }) {
      const credentials = { name: client.me.name, password };
      const drawn = await drawSecret(credentials).catch((error) => Promise.reject(error instanceof ApiError && error.status === 401 ? new Error("password: it is wrong") : error));
      return { credentials, drawn };
    },
  });
  const me = begun && (await enrol(begun.credentials, begun.drawn, { hasOne }));
  if (!me) return;
  client.me = me;
  toast("Your second factor is set up, and your other sessions have ended.");
}

async function turnOff() {
  const isOff = await ask({
    title: "Turn off your second factor?",
    text: el("p", {}, "Your password alone then signs you in."),
    verb: "Turn off",
    isDangerous: true,
    inputs: [PASSWORD, codeInput()],
    submit: (body) => send("POST", "session/second-factor/remove", { body }),
  });
  if (isOff) toast("Your second factor is off.");
}

async function changePassword() {
  const isChanged = await ask({
    title: "Change your password",
    verb: "Change",
    inputs: [
      { key: "current", label: "Current password", type: "password", autocomplete: "current-password", required: true },
      { key: "password", label: "New password", type: "password", autocomplete: "new-password", required: true, help: "At least 12 characters. Your other sessions end." },
    ],
    submit: (body) => send("PUT", "session/password", { body }),
  });
  if (isChanged) toast("Your password is changed.");
}
