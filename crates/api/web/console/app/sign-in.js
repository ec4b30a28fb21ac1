// Finds out who uses the console, and signs them in and out.

import { ApiError, attempt, client } from "../lib/api.js";
import { el, prose } from "../lib/dom.js";
import { ask } from "../parts/dialog.js";
import { sendPassword, signInSettled } from "../parts/second-factor.js";
import { brand, brandMark, supportLink } from "./brand.js";

const INVITATION = "#invitation=";
/** The key under which the browser keeps the name of an invited user, who has not chosen it and may not remember it. */
const INVITED_NAME = "invited-name";

/** @type {Promise<void> | null} Requests that fail together wait for one sign-in. */
let renewal = null;

export async function identify() {
  // A link that is pasted into an open page changes only its hash.
  addEventListener("hashchange", () => location.hash.startsWith(INVITATION) && location.reload());
  let me = (location.hash.startsWith(INVITATION) && (await acceptInvitation())) || (await whoAsks());
  if (!me) {
    // On loopback, only the cookie of a session that has ended may be in the way.
    await attempt("DELETE", "session");
    me = (await whoAsks()) ?? (await signIn(null));
  }
  if (me) client.me = me;
  client.renew = () => (renewal ??= renew().finally(() => (renewal = null)));
}

async function renew() {
  await signInSettled();
  const me = (await whoAsks()) ?? (await signIn("Your session has ended. Sign in again; what you typed is kept."));
  if (me?.name === client.me.name) client.me = me;
  // Another user's page must not show or send what this one has loaded.
  else await restart();
}

/** @returns {Promise<Api.Identity | null>} */
async function whoAsks() {
  try {
    return await (await attempt("GET", "session")).json();
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 401) throw error;
    sessionStorage.removeItem("token");
    return null;
  }
}

/** @type {(reason: Maybe<string>, mayCancel?: boolean) => Promise<Api.Identity | null>} */
async function signIn(reason, mayCancel = false) {
  const nextStep = await askBranded({
    title: `Sign in to ${brand.name}`,
    text: reason && el("p", {}, reason),
    verb: "Sign in",
    mayCancel,
    inputs: [
      { key: "name", label: "Name", autocomplete: "username", value: client.me.kind === "user" ? client.me.name : (localStorage.getItem(INVITED_NAME) ?? "") },
      { key: "password", label: "Password", type: "password", autocomplete: "current-password" },
      { key: "token", label: "Token", type: "password", folded: "Use an API token instead", help: "It is kept until you close this tab." },
    ],
    async submit({ name, password, token }) {
      if (!token) return sendPassword({ name, password });
      sessionStorage.setItem("token", token.replace(/[^!-~]/g, ""));
      const me = await whoAsks();
      if (!me) throw new Error("token: it is unknown, or has ended");
      return async () => me;
    },
  });
  return nextStep && ((await nextStep()) ?? signIn(reason, mayCancel));
}

/**
 * Lets the user of the link in the address choose a password, and signs it in.
 * @returns {Promise<Api.Identity | null>} Null if the link is not valid.
 */
async function acceptInvitation() {
  const secret = location.hash.slice(INVITATION.length);
  const forgetLink = () => history.replaceState(null, "", location.pathname);
  /** @type {string} */
  let name;
  try {
    ({ name } = await (await attempt("POST", "session/invitation", { body: { secret } })).json());
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 404) throw error;
    const text = el("p", {}, "It has expired, or has been used. If you have chosen a password, sign in with it. Otherwise ask for a new link.");
    await askBranded({ title: "This link does not work any more", text, verb: "Continue", mayCancel: false, submit: async () => true });
    forgetLink();
    return null;
  }
  const password = await askBranded({
    title: `Welcome to ${brand.name}`,
    // A password manager stores the name from this input.
    text: [el("p", {}, prose(`Choose a password. You sign in as \`${name}\`, which this browser remembers.`)), el("input", { hidden: true, autocomplete: "username", value: name })],
    verb: "Continue",
    mayCancel: false,
    inputs: [
      { key: "password", label: "New password", type: "password", autocomplete: "new-password", required: true, help: "At least 12 characters." },
      { key: "again", label: "Repeat it", type: "password", autocomplete: "new-password", required: true },
    ],
    async submit({ password, again }) {
      if (password !== again) throw new Error("again: the two passwords differ");
      await attempt("POST", "session/invitation", { body: { secret, password } });
      return password;
    },
  });
  forgetLink();
  localStorage.setItem(INVITED_NAME, name);
  // A token of this tab would take precedence over the new session.
  sessionStorage.removeItem("token");
  const nextStep = await sendPassword({ name, password: password ?? "" }).catch(() => null);
  return (await nextStep?.()) ?? signIn("Your password is set. Sign in with it.");
}

/**
 * A dialog with the provider's logo above, and its support address below.
 * @type {typeof ask}
 */
function askBranded(question) {
  const answer = ask(question);
  const form = document.querySelector("dialog:last-of-type form");
  if (brand.logo) form?.prepend(el("div", { class: "brand" }, brandMark()));
  if (brand.support) form?.append(el("p", { class: "quiet" }, supportLink()));
  return answer;
}

/** Signs in where no sign-in is needed. */
export async function switchUser() {
  if (await signIn(null, true)) await restart();
}

export async function signOut() {
  sessionStorage.removeItem("token");
  await attempt("DELETE", "session");
  await restart();
}

/** @returns {Promise<never>} */
function restart() {
  document.body.replaceChildren();
  history.replaceState(null, "", location.pathname);
  location.reload();
  return new Promise(() => {});
}
