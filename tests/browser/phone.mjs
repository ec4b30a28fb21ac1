// A SIP peer over UDP that places and answers calls, and presses keys by RFC 4733.

import { createHash, randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "./cluster.mjs";

const header = (message, name) => new RegExp(`^${name}: *(.*)\r$`, "mi").exec(message)?.[1];

export class Phone {
  /** The user in the Request-URI of each call that it has answered. */
  called = [];
  /** The bytes of each RTP payload that it has received. */
  audio = [];
  #messages = [];
  /** The ports from which it has received RTP. */
  #sources = new Set();

  static async start(host) {
    const phone = Object.assign(new Phone(), { host, sip: createSocket("udp4"), rtp: createSocket("udp4") });
    await Promise.all([once(phone.sip.bind(5080, host), "listening"), once(phone.rtp.bind(0, host), "listening")]);
    phone.sip.on("message", (bytes, from) => phone.#receive(bytes.toString(), from));
    phone.rtp.on("message", (packet) => phone.audio.push(packet.subarray(12)));
    phone.rtp.on("message", (_, from) => phone.#sources.add(from.port));
    return phone;
  }

  stop() {
    this.sip.close();
    this.rtp.close();
  }

  /** Calls a number at the node `HOST:PORT`, and waits for the answer. */
  async call(node, number, from = "+31309990000") {
    const [host, port] = node.split(":");
    const id = randomUUID();
    const finalTo = (method) => this.#messages.find((text) => /^SIP\/2.0 [2-6]/.test(text) && text.includes(id) && header(text, "CSeq").endsWith(method));
    const send = (method, uri, to, sequence, body = "") => {
      const via = `Via: SIP/2.0/UDP ${this.host}:5080;branch=z9hG4bK${method}${id}`;
      const fields = [via, "Max-Forwards: 70", `From: <sip:${from}@${this.host}>;tag=1`, `To: ${to}`, `Call-ID: ${id}`, `CSeq: ${sequence} ${method}`];
      this.sip.send(this.#message(`${method} ${uri} SIP/2.0`, fields, body), Number(port), host);
    };
    send("INVITE", `sip:${number}@${node}`, `<sip:${number}@${node}>`, 1, this.#sdp());
    await until(`${number} responds`, async () => finalTo("INVITE"));
    const answer = finalTo("INVITE");
    if (!answer.startsWith("SIP/2.0 200")) throw new Error(answer);
    const [contact, to] = [/<(.*)>/.exec(header(answer, "Contact"))[1], header(answer, "To")];
    send("ACK", contact, to, 1);
    const hangUp = async () => {
      send("BYE", contact, to, 2);
      await until("the call has ended", async () => finalTo("BYE"));
    };
    const mediaPort = Number(/m=audio (\d+)/.exec(answer)[1]);
    const hasAudio = () => this.#sources.has(mediaPort);
    return { hangUp, hasAudio, press: (key) => this.#press(key, /c=IN IP4 (\S+)/.exec(answer)[1], mediaPort) };
  }

  /** Registers at the node `HOST:PORT`, with the digest of RFC 2617. */
  async register(node, user, password) {
    const [host, port] = node.split(":");
    const [id, uri] = [randomUUID(), `sip:${node}`];
    const send = async (sequence, ...more) => {
      const via = `Via: SIP/2.0/UDP ${this.host}:5080;branch=z9hG4bK${sequence}${id}`;
      const fields = [via, "Max-Forwards: 70", `From: <sip:${user}@${node}>;tag=1`, `To: <sip:${user}@${node}>`, `Call-ID: ${id}`, `CSeq: ${sequence} REGISTER`];
      this.sip.send(this.#message(`REGISTER ${uri} SIP/2.0`, [...fields, ...more], "", `${user}@`), Number(port), host);
      const final = () => this.#messages.find((text) => /^SIP\/2.0 [2-6]/.test(text) && text.includes(`z9hG4bK${sequence}${id}`));
      await until("the registrar responds", async () => final());
      return final();
    };
    const challenge = await send(1);
    const [realm, nonce] = ["realm", "nonce"].map((key) => new RegExp(`${key}="([^"]*)"`).exec(challenge)[1]);
    const md5 = (...parts) => createHash("md5").update(parts.join(":")).digest("hex");
    const response = md5(md5(user, realm, password), nonce, "00000001", id, "auth", md5("REGISTER", uri));
    const quoted = Object.entries({ username: user, realm, nonce, uri, response, cnonce: id }).map(([key, value]) => `${key}="${value}"`);
    const answer = await send(2, `Authorization: Digest ${quoted.join(", ")}, algorithm=MD5, qop=auth, nc=00000001`);
    if (!answer.startsWith("SIP/2.0 200")) throw new Error(answer);
  }

  async #press(key, host, port) {
    for (let count = 1; count <= 8; count += 1) {
      const packet = Buffer.from([0x80, count === 1 ? 0x80 + 101 : 101, 0, count, 0, 0, 0, 160, 0, 0, 0, 1, key, count > 5 ? 0x8a : 0x0a, 0, 0]);
      packet.writeUInt16BE(160 * Math.min(count, 6), 14);
      this.rtp.send(packet, port, host);
      await sleep(20);
    }
  }

  #receive(text, from) {
    const isNew = !this.#messages.includes(text);
    this.#messages.push(text);
    if (/^(SIP\/2.0|ACK) /.test(text)) return;
    const user = /^INVITE sip:([^@]*)@/.exec(text)?.[1];
    if (user && isNew) this.called.push(user);
    const copied = text.split("\r\n").filter((line) => /^(Via|From|To|Call-ID|CSeq):/i.test(line));
    const fields = copied.map((line) => (/^To:(?!.*;tag=)/i.test(line) ? `${line};tag=2` : line));
    this.sip.send(this.#message("SIP/2.0 200 OK", fields, user ? this.#sdp() : ""), from.port, from.address);
  }

  #message(start, fields, body, user = "") {
    const own = [`Contact: <sip:${user}${this.host}:5080>`, ...(body ? ["Content-Type: application/sdp"] : []), `Content-Length: ${body.length}`];
    return [start, ...fields, ...own, "", body].join("\r\n");
  }

  #sdp() {
    const audio = `m=audio ${this.rtp.address().port} RTP/AVP 0 101`;
    return ["v=0", `o=- 1 1 IN IP4 ${this.host}`, "s=-", `c=IN IP4 ${this.host}`, "t=0 0", audio, "a=rtpmap:101 telephone-event/8000", ""].join("\r\n");
  }
}
