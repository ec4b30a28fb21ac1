// For each kind of resource: its name for people, and the settings that a form shows first.

/** @type {Record<string, {title: string, key?: string, hasPage?: boolean, common: Record<string, string>}>} */
export const KINDS = {
  tenants: {
    title: "customer",
    hasPage: true,
    common: { name: "Name", display_name: "Company", credit: "Credit", cap_per_day: "Spending cap a day", concurrent: "Channels over all trunks", balance_alert: "Low balance alert", reference: "Reference", note: "Note" },
  },
  trunks: {
    title: "trunk",
    hasPage: true,
    common: {
      name: "Name", tenant: "Customer", tariff: "Tariff", account: "Accounts", "access.networks": "Source addresses",
      "delivery.targets": "Deliver calls to", "delivery.failover": "If that fails", "limits.concurrent": "Concurrent calls",
      "limits.paid_legs": "Legs to carriers", default_caller_id: "Default caller ID", country: "Country", refuse_unrated: "Refuse calls without a price",
    },
  },
  numbers: {
    title: "number",
    key: "e164",
    common: { e164: "Number", last: "Last number of a block", trunk: "Trunk", forward: "Forward to", delivery: "Deliver calls to", display_name: "Label" },
  },
  gateways: {
    title: "carrier",
    hasPage: true,
    common: {
      name: "Name", display_name: "Company", targets: "SIP addresses", networks: "Source addresses", tariff: "Tariff",
      prefixes: "Prefixes", concurrent: "Concurrent calls", register: "Register", account: "Accounts",
    },
  },
  routes: { title: "route", common: { name: "Name", prefixes: "Prefixes", gateways: "Carriers", order: "Order", tenant: "Customer" } },
  tariffs: {
    title: "tariff",
    hasPage: true,
    common: {
      name: "Name", currency: "Currency", base: "Based on", margin_percent: "Margin in percent", increments: "Increments",
      minimum: "Minimum charge", trunk_fee: "Monthly fee a trunk", number_fee: "Monthly fee a number",
    },
  },
  flows: { title: "flow", common: { name: "Name", tenant: "Customer", steps: "Steps", fallout: "Hand back to" } },
  groups: { title: "group", hasPage: true, common: { name: "Name", tenant: "Customer", strategy: "Strategy", hunt: "Try another member after any refusal" } },
  members: {
    title: "PBX",
    common: { name: "Name", trunk: "Trunk", target: "Reached at", groups: "Groups", concurrent: "Concurrent calls", weight: "Weight", priority: "Priority" },
  },
  schedules: { title: "schedule", common: { name: "Name", tenant: "Customer", time_zone: "Time zone", hours: "Hours", holidays: "Holidays" } },
  emergency: { title: "emergency routing", common: { numbers: "Emergency numbers", gateways: "Carriers" } },
};

/** @type {(typeof KINDS)[string]} A member that is an agent. */
export const AGENT = {
  title: "agent",
  common: {
    name: "Name", display_name: "Full name", trunk: "Trunk", target: "Reached at", groups: "Groups", wrap_up: "Wrap-up time",
    "account.username": "Own SIP username", "account.password": "Own SIP password", pause_after: "Pause after missed calls", time_zone: "Time zone",
  },
};
