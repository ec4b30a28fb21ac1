// The parts of the API's responses that the console reads. /openapi.json describes all of them.

type Child = Node | string | number | null | undefined | false | Child[];
type Role = "read" | "operate" | "admin" | "agent";
type Query = Record<string, string | number | boolean | null | undefined>;
type Maybe<T> = T | null;

/** What a view gets: the parts of its address, and a signal that aborts when it is left. */
interface Page { params: Record<string, string>; query: Record<string, string>; signal: AbortSignal }

declare namespace Api {
  interface List<T> { items: T[]; next?: Maybe<string | number> }
  interface Rights { play_recordings: boolean; delete_recordings: boolean }
  interface Identity extends Rights { name: string; kind: string; role: Role; tenant: Maybe<string>; csrf_token: Maybe<string>; self_service?: Record<string, Allowance | undefined> }
  interface Allowance { limit: number; prefix: string }
  interface Problem {
    status?: number; title?: string; detail?: string; error_code?: string; fields?: { path: string; detail: string }[];
    problems?: string[]; file?: Reading;
  }
  interface Field {
    key: string; input: string; takes: string; help: string; choices: string[]; default: unknown; required: boolean;
    fields: Field[];
  }
  interface Difference { key: string; old: Maybe<string>; new: Maybe<string> }
  interface Applied { results: { change: string; differences?: Difference[] }[]; warnings: string[] }
  interface Alert { level: string; kind: string; name: Maybe<string>; what: string }
  interface ClusterNode {
    id: number; name: Maybe<string>; state: string; role: string; drained: boolean; witness: boolean; calls: number; room: Maybe<number>; lag: Maybe<number>;
    commit_p99_ms: Maybe<number>; version: Maybe<string>; zone: Maybe<string>; up_s: Maybe<number>; url: Maybe<string>; homes: number;
  }
  interface Status { quorum: boolean; message: string; node: Maybe<number>; voters: number; voters_seen: number; nodes: ClusterNode[] }
  interface Home {
    name: string; kind: string; address: Maybe<string>; holder: Maybe<number>; calls: number;
    hook: Maybe<{ summary: string }>;
  }
  interface Takeover {
    seq: number; at: string; home: string; kind: string; from: number; to: Maybe<number>; cause: string; planned: boolean;
    calls_continued: number; calls_lost: number; away_since: string; away_ms: Maybe<number>; accuracy: Maybe<string>;
  }
  interface Overview {
    calls: { answered: number; ringing: number; queued?: number }; trunks: number; gateways: number; numbers: number; status: Status;
    alerts: Alert[]; blocked_by?: string[]; busiest: { kind: string; name: string; used: number; limit: Maybe<number> }[];
    quality: { gateway: string; demoted: Maybe<string> }[];
  }
  interface Usage {
    [group: string]: unknown; calls: number; answered: number; duration_ms: number; billed_s: number;
    amount: Maybe<string>; currency: Maybe<string>; cost: Maybe<string>; cost_currency: Maybe<string>;
    cost_billed_s: Maybe<number>; margin: Maybe<string>; attempts: Maybe<number>; asr: Maybe<number>;
    acd_s: Maybe<number>; pdd_ms: Maybe<number>; mos: Maybe<number>; unrated: number; uncosted: Maybe<number>;
  }
  interface Payment { id: string; amount: string; at: string }
  interface Balance {
    tenant: string; currency: Maybe<string>; balance: string; credit: Maybe<string>; free: Maybe<string>;
    set_aside: string; spent_last_day: Maybe<string>; last_payments: Payment[];
  }
  interface ClosedStatement {
    number: number; tenant: string; tenant_id: string; month: string; zone: string; closed_at: string;
    totals: { currency: string; total_rounded: string }[];
  }
  interface ClosedStatements extends List<ClosedStatement> { provider: Maybe<string>; zone: Maybe<string> }
  interface StatementPreview {
    tenant_id: string; totals: Statement["totals"]; unrated: number;
    unrated_calls: { id: string; answered_at: string; to: string; duration_ms: number }[];
  }
  interface MonthClosed {
    preview?: StatementPreview[]; warnings?: string[];
    items: ClosedStatement[]; already_closed: number; refused: { tenant_id: string; reason: string }[]; unrated: number;
    remaining: number; next: Maybe<string>;
  }
  interface Statement {
    number?: number; closed_at?: string; provider?: string; calls?: unknown[]; zone: string;
    tenant: string; display_name: Maybe<string>; month: string; provisional: boolean; complete_since: Maybe<string>;
    fees: { item: string; tariff: string; monthly: string; days: number; amount: string; currency: string }[];
    usage: {
      destination: Maybe<string>; direction: string; calls: number; unrated: number; billed_s: number; amount: Maybe<string>;
      currency: Maybe<string>;
    }[];
    payments: { id: string; date: string; amount: string; currency: string }[];
    adjustments?: { id: string; date: string; description: string; amount: string; currency: string }[];
    totals: { currency: string; fees: string; calls: string; adjustments?: string; total: string; total_rounded: string; paid: string }[];
    balance: Maybe<{ currency: string; opening: string; paid: string; calls: string; closing: string }>;
  }
  interface Call {
    id: string; from: string; to: string; trunk: Maybe<string>; gateway: Maybe<string>; direction: string; state: string;
    node: Maybe<number>; started_at: string; answered_at: Maybe<string>; recording: Maybe<"on" | "paused">; stage?: string; on_hold: Maybe<"caller" | "callee">;
  }
  interface QueueSums {
    offered: number; answered: number; abandoned: number; overflowed: number; ended: number; service_level: number;
    mean_wait_ms: Maybe<number>; longest_wait_ms: number;
  }
  interface QueueSummary extends QueueSums {
    trunk: string; flow: string; step: number; name: Maybe<string>; tenant_id: Maybe<string>; intervals: (QueueSums & { start: string })[];
  }
  interface QueueReport { since: string; within_s: number; items: QueueSummary[] }
  interface Queue {
    flow: string; trunk: Maybe<string>; step: number; name: Maybe<string>; waiting: number; ringing: number; longest_wait_ms: number;
    calls: string[];
  }
  interface CallStep {
    kind: string; at: Maybe<string>; duration_ms: Maybe<number>; name: Maybe<string>; target: Maybe<string>;
    result: Maybe<string>; status: Maybe<number>;
  }
  interface WaitingCaller {
    id: string; from: string; to: string; trunk: string; flow: string; step: number; name: Maybe<string>; state: string; wait_ms: number;
  }
  interface Member {
    name: string; display_name: Maybe<string>; trunk: string; target: string; groups: string[]; agent: boolean; presence: string;
    activity: string; calls: number; limit: Maybe<number>; unchanged_ms: Maybe<number>; rest_ms: Maybe<number>;
    call: Maybe<string>; from: Maybe<string>; reason?: string;
  }
  interface AgentDay {
    member: string; display_name: Maybe<string>; day: string; answered: number; missed: number; pauses: number; logged_in_ms: number;
    talk_ms: number; wrap_up_ms: number; paused_ms: number; paused_ms_by_reason: Record<string, number>;
  }
  interface Desk {
    name: string; display_name: Maybe<string>; presence: string; activity: string; reason: Maybe<string>; unchanged_ms: Maybe<number>;
    rest_ms: Maybe<number>; call: Maybe<{ outgoing: boolean; from: Maybe<string>; to: string; queue: Maybe<string> }>; today: AgentDay;
  }
  interface Members extends List<Member> { counts: Record<string, number> }
  interface Cdr {
    [field: string]: unknown; seq: number; id: string; linked_id: Maybe<string>; from: string; to: string;
    trunk: Maybe<string>; gateway: Maybe<string>; direction: string; started_at: string; ended_at: string;
    duration_ms: number; sip_status: number; reason: string; hangup_by: string; amount: Maybe<string>;
    currency: Maybe<string>; cost: Maybe<string>; cost_currency: Maybe<string>; billed_s: Maybe<number>; band?: string;
    destination: Maybe<string>; mos: Maybe<number>; codec_a: Maybe<string>; packets_lost: Maybe<number>;
    packets_a: Maybe<number>; packets_b: Maybe<number>; loss_percent_a?: Maybe<number>; loss_percent_b?: Maybe<number>;
    jitter_ms_a?: Maybe<number>; jitter_ms_b?: Maybe<number>; bad_audio?: Maybe<"caller" | "callee" | "both">;
    events: string[]; warnings: string[];
    outcome: string; answered_by: Maybe<string>; wait_ms: Maybe<number>; steps?: CallStep[];
  }
  interface Message {
    after_us: number; leg: string; direction: string; method: string; status: Maybe<number>; phrase: Maybe<string>;
    sdp: boolean; source: string; destination: string; transport: string; message: string;
  }
  interface Registration {
    name: string; direction: string; state: string; trunk: Maybe<string>; gateway: Maybe<string>; source: Maybe<string>;
    target: Maybe<string>; expires_s: Maybe<number>; user_agent: Maybe<string>; binding: Maybe<string>;
  }
  interface Refusal { source: string; rule: string; count: number; last_at: string; number: string; advice: string }
  interface Finding { check: string; result: string; found: string; advice: Maybe<string> }
  interface Diagnosis { findings: Finding[] }
  interface Way {
    trunk: string; called: string; refused: Maybe<{ status: number; reason: string }>;
    price: Maybe<{ amount: Maybe<string>; currency: string; tariff: string; destination: Maybe<string>; band?: string }>;
    targets: { party: string; uri: string; why: string; price: Maybe<string>; is_down: boolean; is_demoted: boolean }[];
    portability: { number: string; result: string }[]; schedules: { name: string; is_open: boolean; local_time: string }[];
  }
  interface Pbx {
    domain: string; servers: string[]; signalling: string[]; media: string[]; usernames: string[]; registers: boolean; networks: string[];
    codecs: string[]; dtmf: string; srtp: string; number_format: string; default_caller_id: string;
  }
  interface Rate {
    prefix: string; destination?: string; per_minute?: string; setup?: string; increments?: number[]; origins?: string[];
    effective_from?: string; effective_until?: string; blocked?: boolean; incoming?: boolean; intrastate?: string;
    indeterminate?: string; band?: string; minimum?: string;
  }
  interface Tariff {
    name: string; currency: string; increments: number[]; trunk_fee: string; number_fee: string; rate_count: number;
    base?: string; margin_percent?: string; margin_per_minute?: string; inherit_incoming?: boolean; minimum?: string;
    country_increments?: Record<string, number[]>; origin_groups?: Record<string, string[]>;
  }
  interface Band { name: string; time_zone: string; hours: string[]; holidays: string[] }
  interface Reading {
    format: string; sheet: Maybe<string>; sheets: string[]; rows: number; bad_rows: number; roles: string[];
    columns: { column: string; heading: string; role: Maybe<string>; examples: string[] }[]; problems: string[];
    warnings: string[]; assumptions?: { subject: string; value: string; source: string }[];
  }
  interface Imported {
    file: Reading;
    summary: { [count: string]: unknown; warnings: string[]; examples: Record<string, string | string[] | null>[] };
  }
  interface Account extends Rights { name: string; role: Role; tenant: Maybe<string>; member?: string; made_at: string }
  interface Token extends Account { expires_at: Maybe<string>; expired: boolean }
  interface Change { at: string; who: string; what: string; kind: string; name: string; keys: string[] }
  interface Recording {
    id: string; tenant: Maybe<string>; tenant_id: Maybe<string>; day: string; file: string; bytes: number; stored_at: string;
    late_offset_ms: Maybe<number>; sha256: Maybe<string>; from: Maybe<string>; to: Maybe<string>; started_at: Maybe<string>;
    duration_ms: Maybe<number>; outcome: Maybe<string>; answered_by: Maybe<string>;
  }
  interface Checksum { sha256: string; intact: Maybe<boolean> }
  interface Prompt { name: string; tenant: Maybe<string>; duration_ms: number }
}
