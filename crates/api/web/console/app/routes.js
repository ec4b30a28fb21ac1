// The address of each view, who may open it, and its place in the menu.

import { client, isProvider, manages, providerMay } from "../lib/api.js";

/**
 * @typedef {object} Route
 * @property {string} address A part that begins with `:` is a parameter.
 * @property {string} view The file in `views`.
 * @property {[group: string, label: string]} [menu]
 * @property {boolean} [isAllowed]
 */

/** @returns {Route[]} */
export function routes() {
  const [provider, admin] = [isProvider(), providerMay("admin")];
  const [calls, customers, routing, system] = ["Calls", provider ? "Customers" : "Service", "Routing", provider ? "System" : "Access"];
  const recordings = client.me.play_recordings || client.me.delete_recordings;
  return [
    { address: "overview", view: "overview", menu: ["", "Overview"] },
    { address: "calls", view: "calls", menu: [calls, "Live calls"] },
    { address: "calls/:id", view: "call" },
    { address: "queues", view: "queues", menu: [calls, "Queues"] },
    { address: "abandoned", view: "abandoned" },
    { address: "members", view: "members", menu: [calls, "Agents"] },
    { address: "agent-days", view: "agent-days", menu: [calls, "Agents' days"] },
    { address: "records", view: "records", menu: [calls, "Past calls"] },
    { address: "records/:id", view: "call" },
    { address: "recordings", view: "recordings", menu: [calls, "Recordings"], isAllowed: recordings },
    { address: "recordings/:id", view: "recording" },
    { address: "why", view: "why", menu: [calls, provider ? "Why would it fail?" : "Check a trunk"] },
    { address: "usage", view: "usage", menu: [calls, "Usage"] },
    { address: "tenants", view: "customers", menu: [customers, "Customers"], isAllowed: provider },
    { address: "tenants/:name", view: "customer" },
    { address: "months", view: "months", menu: [customers, "Statements"], isAllowed: provider },
    { address: "balance", view: "customer", menu: [customers, "Balance"], isAllowed: !provider },
    { address: "statements", view: "statement", menu: [customers, "Statements"], isAllowed: !provider },
    { address: "statements/:name", view: "statement" },
    { address: "prices", view: "prices", menu: [customers, "Prices"], isAllowed: !provider },
    { address: "add-customer", view: "add-customer", isAllowed: admin },
    { address: "trunks", view: "trunks", menu: [customers, "Trunks"] },
    { address: "trunks/:name", view: "trunk" },
    { address: "numbers", view: "numbers", menu: [customers, "Numbers"] },
    { address: "registrations", view: "registrations", menu: [customers, "Registrations"] },
    { address: "blocklists", view: "blocklists", menu: [customers, "Block lists"] },
    { address: "gateways", view: "carriers", menu: [routing, "Carriers"], isAllowed: provider },
    { address: "gateways/:name", view: "carrier", isAllowed: provider },
    { address: "routes", view: "routes", menu: [routing, "Routes"], isAllowed: provider },
    { address: "tariffs", view: "tariffs", menu: [routing, "Tariffs"], isAllowed: provider },
    { address: "tariffs/:name", view: "tariff" },
    { address: "flows", view: "flows", menu: [provider ? routing : customers, "Flows"] },
    { address: "groups", view: "groups", menu: [provider ? routing : customers, "Groups"] },
    { address: "groups/:name", view: "group" },
    { address: "schedules", view: "schedules", menu: [provider ? routing : customers, "Schedules"] },
    { address: "import/:what", view: "import", isAllowed: manages("members") },
    { address: "nodes", view: "nodes", menu: [system, "Nodes"], isAllowed: provider },
    { address: "doctor", view: "doctor", menu: [system, "Doctor"], isAllowed: provider },
    { address: "refused", view: "refused", menu: [system, "Refused sources"], isAllowed: provider },
    { address: "users", view: "users", menu: [system, "Users"], isAllowed: manages("users") },
    { address: "tokens", view: "tokens", menu: [system, "Tokens"], isAllowed: manages("tokens") },
    { address: "audit", view: "audit", menu: [system, "Changes"], isAllowed: admin },
    { address: "brand", view: "brand", menu: [system, "Brand"], isAllowed: admin },
    { address: "account", view: "account", isAllowed: client.me.kind === "user" },
    { address: "new/:kind", view: "edit", isAllowed: ["flows", "schedules", "groups", "members"].some(manages) },
    { address: ":kind/:name/edit", view: "edit" },
  ];
}
