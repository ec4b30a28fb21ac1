// Sends requests to the API of the node that served the page.

import { queryString } from "./dom.js";

/**
 * A resource as JSON. Its keys are declared by the node, in /v1/forms.
 * @typedef {Record<string, any>} Resource
 * @typedef {{query?: Query, body?: string | Blob | object, headers?: Record<string, string>, signal?: AbortSignal}} Options
 */

export class ApiError extends Error {
  /**
   * @param {number} status 0 if there was no response.
   * @param {Api.Problem} problem
   */
  constructor(status, problem) {
    super((problem.error_code === "invalid_file" ? problem.problems?.join("\n") : problem.detail) || problem.title || `The node answered ${status}.`);
    this.status = status;
    this.problem = problem;
  }
}

export const client = {
  /** @type {Api.Identity} */
  me: { name: "", kind: "", role: "read", tenant: null, csrf_token: null, play_recordings: false, delete_recordings: false },
  /** @type {(error: ApiError) => Promise<void>} Gets new credentials; then the request is repeated. */
  renew: (error) => Promise.reject(error),
  /** The node's clock less the browser's, in milliseconds. */
  skew: 0,
};

/** The time by the node's clock. */
export const now = () => Date.now() + client.skew;

/** @type {Role[]} */
export const ROLES = ["read", "operate", "admin"];
export const isProvider = () => client.me.tenant === null;
/** @param {Role} role */
export const may = (role) => ROLES.indexOf(client.me.role) >= ROLES.indexOf(role);
/** @param {Role} role */
export const providerMay = (role) => isProvider() && may(role);
/** @param {string} kind What a customer's administrator may add of this kind. */
export const allowance = (kind) => client.me.self_service?.[kind];
/** @param {string} kind Whether the client may add and remove those of this kind. */
export const manages = (kind) => providerMay("admin") || !!allowance(kind);

/**
 * Sends a request once.
 * @type {(method: string, address: string, options?: Options) => Promise<Response>}
 */
export async function attempt(method, address, { query = {}, body, headers = {}, signal } = {}) {
  const token = sessionStorage.getItem("token");
  const all = new Headers(headers);
  if (token && !all.has("Authorization")) all.set("Authorization", `Bearer ${token}`);
  if (client.me.csrf_token && method !== "GET") all.set("X-CSRF-Token", client.me.csrf_token);
  if (body && !(body instanceof Blob)) all.set("Content-Type", "application/json");
  const sent = body === undefined || typeof body === "string" || body instanceof Blob ? body : JSON.stringify(body);
  const response = await fetch(`v1/${address}${queryString(query)}`, { method, headers: all, body: sent, signal }).catch(() => {
    throw noResponse(method);
  });
  if ([502, 504].includes(response.status)) throw noResponse(method);
  const skew = Date.parse(response.headers.get("date") ?? "") - Date.now();
  client.skew = Math.abs(skew) > 3000 ? skew : 0;
  if (response.ok) return response;
  throw new ApiError(response.status, await response.json().catch(() => ({})));
}

/** @param {string} method */
export function noResponse(method) {
  const more = method === "GET" ? "" : " The change may not have been made. What you typed is kept: try again.";
  return new ApiError(0, { detail: `The server does not answer.${more}` });
}

/**
 * Sends a request, and repeats it after a sign-in if the session has ended.
 * @type {typeof attempt}
 */
export async function request(method, address, options) {
  try {
    return await attempt(method, address, options);
  } catch (error) {
    // The CSRF token is out of date after a sign-in in another tab.
    const needsRenewal = error instanceof ApiError && (error.status === 401 || error.message.includes("X-CSRF-Token"));
    if (!needsRenewal) throw error;
    await client.renew(error);
    return attempt(method, address, options);
  }
}

/**
 * The JSON body of a response. Callers state its type.
 * @type {(method: string, address: string, options?: Options) => Promise<any>}
 */
export async function send(method, address, options) {
  const response = await request(method, address, options);
  return response.json().catch(() => Promise.reject(noResponse(method)));
}

/** @type {(address: string, query?: Query) => Promise<any>} */
export const get = (address, query) => send("GET", address, { query, signal: AbortSignal.timeout(30_000) });

/**
 * The same, but null if there is no such thing.
 * @type {typeof get}
 */
export const find = (address, query) =>
  get(address, query).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
