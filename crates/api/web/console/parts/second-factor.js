// The dialogs of a user's second factor: its code, its set-up, and the recovery codes.

import { brand } from "../app/brand.js";
import { ApiError, attempt } from "../lib/api.js";
import { button, el } from "../lib/dom.js";
import { copyable, save } from "../lib/files.js";
import { ask } from "./dialog.js";

/**
 * @typedef {{name: string, password: string}} Credentials
 * @typedef {{secret: string, uri: string, qr_code: string[]}} NewSecret
 */

/** @type {Promise<unknown>} */
let opening = Promise.resolve();

/** An enrolment ends the old session before the cookie of the new one arrives. Requests that fail meanwhile wait for this. */
export const signInSettled = () => opening;

/** @type {(body: object) => Promise<Api.Identity & {recovery_codes?: string[]}>} */
async function openSession(body) {
  const response = attempt("POST", "session", { body });
  opening = response.catch(() => null);
  return (await response).json();
}

/** @type {(credentials: Credentials) => Promise<NewSecret>} */
export const drawSecret = async (credentials) => (await attempt("POST", "session/second-factor", { body: credentials })).json();

/** @type {(label?: string) => import("./input.js").Input} */
export const codeInput = (label = "Code") => ({ key: "code", label, autocomplete: "one-time-code", required: true, help: "The six digits in your authenticator app, or one of your recovery codes." });

/**
 * Completes a sign-in whose password was right.
 * @param {Credentials} credentials
 */
const askCode = (credentials) =>
  ask({
    title: "Enter your code",
    text: el("p", {}, "Your authenticator app lists it under your sign-in name."),
    verb: "Sign in",
    inputs: [codeInput()],
    submit: ({ code }) => openSession({ ...credentials, code }),
  });

/**
 * Sets up a second factor, which opens a new session.
 * @param {Credentials} credentials
 * @param {NewSecret} drawn
 * @param {{reason?: string, hasOne?: boolean}} options
 */
export async function enrol(credentials, { secret, uri, qr_code }, { reason, hasOne = false } = {}) {
  const byHand = [el("p", {}, el("a", { href: uri }, "Open the app on this device"), ", or enter this key in it:"), copyable(secret.replace(/.{4}(?!$)/g, "$& "))];
  const me = await ask({
    title: "Set up your second factor",
    text: [
      el("p", {}, reason && `${reason} `, "Scan this with an authenticator app on your phone."),
      qrCode(qr_code),
      el("details", {}, el("summary", {}, "I can't scan it"), el("div", { class: "stack" }, byHand)),
    ],
    verb: "Confirm",
    inputs: [{ key: "enrolment.code", label: hasOne ? "New code" : "Code", autocomplete: "one-time-code", required: true, help: "The six digits that the app then shows." }, hasOne && codeInput("Code of the old one")],
    submit: (values) => openSession({ ...credentials, code: values.code, enrolment: { secret, code: values["enrolment.code"] } }),
  });
  if (!me) return null;
  const { recovery_codes = [], ...identity } = me;
  await showRecoveryCodes(me.name, recovery_codes);
  return identity;
}

/**
 * Signs in with a password. If that is not enough, the result is the step that follows, whose result is null if it is cancelled.
 * @type {(credentials: Credentials) => Promise<() => Promise<Api.Identity | null>>}
 */
export async function sendPassword(credentials) {
  try {
    const me = await openSession(credentials);
    return async () => me;
  } catch (error) {
    const missing = error instanceof ApiError && error.problem.error_code;
    if (missing === "code_required") return () => askCode(credentials);
    if (missing !== "enrolment_required") throw error;
    const drawn = await drawSecret(credentials);
    return () => enrol(credentials, drawn, { reason: `${brand.name} requires a code at each sign-in.` });
  }
}

/** @type {(user: string, codes: string[]) => Promise<unknown>} */
function showRecoveryCodes(user, codes) {
  const file = new Blob([`Recovery codes of ${user} at ${brand.name}\n\n${codes.join("\n")}\n`], { type: "text/plain" });
  return ask({
    title: "Keep your recovery codes",
    text: [
      el("p", {}, "If you lose your phone, each of them signs you in once, with your password. They are not shown again."),
      copyable(codes.join("\n")),
      el("div", {}, button("Download", () => save(`${brand.name} recovery codes.txt`, file))),
    ],
    verb: "Done",
    mayCancel: false,
    submit: async () => true,
  });
}

/** @param {string[]} rows */
function qrCode(rows) {
  // ISO/IEC 18004 requires a light margin of four modules.
  const size = rows.length + 8;
  const canvas = el("canvas", { class: "qr-code", width: size, height: size, role: "img", "aria-label": "QR code" });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.fillStyle = "#fff";
  context.fillRect(0, 0, size, size);
  context.fillStyle = "#000";
  for (const [y, row] of rows.entries()) {
    for (const [x, module] of [...row].entries()) if (module === "1") context.fillRect(x + 4, y + 4, 1, 1);
  }
  canvas.style.width = `${4 * size}px`;
  return canvas;
}
