// Starts nodes on the loopback block BANYAN_NET, and runs commands against them.

import { execFile, spawn } from "node:child_process";
import { mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

export const { BANYAN_BIN: BINARY, BANYAN_NET: NET } = process.env;
export const DEADLINE_MS = Number(process.env.BANYAN_DEADLINE_MS ?? 120_000);
export const TOKEN = "token-of-the-node-file";

export async function until(what, holds) {
  for (const end = Date.now() + DEADLINE_MS; !(await holds().catch(() => false)); await sleep(100)) {
    if (Date.now() > end) throw new Error(`waited in vain until ${what}`);
  }
}

export class Cluster {
  dir = mkdtempSync(join(tmpdir(), "banyan-console-"));
  nodes = new Map();
  /** The floating address for calls. */
  home = `${NET}.101:5060`;

  /** All nodes serve HTTP at one address, so that a browser sends each of them the same cookie. */
  url = (id) => `http://${NET}.1:${8080 + id}`;

  /** `more` is appended to each node file. */
  async start(count, more = "") {
    const ids = Array.from({ length: count }, (_, at) => at + 1);
    this.write("token", TOKEN);
    this.write("cluster.key", "a".repeat(64));
    for (const id of ids) {
      const file = this.write(`node-${id}.toml`, nodeFile(id, ids) + more);
      const stdio = ["ignore", "ignore", openSync(join(this.dir, `node-${id}.log`), "w")];
      this.nodes.set(id, spawn(BINARY, ["server", "--ends-with-parent", "--config", file], { cwd: this.dir, stdio }));
    }
    for (const id of ids) await until(`node ${id} is ready`, async () => (await fetch(`${this.url(id)}/readyz`)).ok);
    return this;
  }

  write(name, text) {
    writeFileSync(join(this.dir, name), text, { mode: 0o600 });
    return join(this.dir, name);
  }

  async banyan(...words) {
    const env = { BANYAN_ENDPOINT: [...this.nodes.keys()].map(this.url).join(), BANYAN_TOKEN: TOKEN };
    return JSON.parse((await promisify(execFile)(BINARY, [...words.flat(), "-o", "json"], { env, maxBuffer: 1 << 28 })).stdout);
  }

  apply = (toml) => this.banyan("apply", "-f", this.write("resources.toml", toml));

  kill(id) {
    this.nodes.get(id).kill("SIGKILL");
    this.nodes.delete(id);
  }

  stop() {
    [...this.nodes.keys()].forEach((id) => this.kill(id));
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 5 });
  }
}

const nodeFile = (id, ids) => `
node = { id = ${id}, data_dir = "data-${id}" }
sip = { listen = ["udp://${NET}.${id}:5060"], domain = "sip.example.net" }
media = { address = "${NET}.${id}", ports = "20000-20999" }
http = { listen = "${NET}.1:${8080 + id}", token_file = "token", rate_per_minute = 10000 }
home = [{ name = "line-1", address = "${NET}.101/32", sip = ["udp:5060"], media_ports = "20000-20999" }]
[cluster]
listen = "${NET}.${id}:7000"
peers = ${JSON.stringify(ids.map((it) => `${it}@${NET}.${it}:7000`))}
secret_file = "cluster.key"
detect = "${process.env.BANYAN_DETECT_MS}ms"
${process.env.BANYAN_OVERLOAD}
`;
