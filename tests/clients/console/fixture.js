// The topics, records, groups and clients that the pages show. They are made and checked without the browser.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { connect } from "node:net";
import { promisify } from "node:util";

import kafkajs from "kafkajs";

import { eventually } from "./tab.js";

/** Markup that would leave an attribute, a text area and the title. */
export const MARKUP = `" data-injected="'></textarea></title><img src=x onerror=alert(1)>&amp;`;

/** A name with markup, a terminal's escape sequence, a line break and a right-to-left override, and the text that must stand for it. */
export const hostile = (kind) => `${kind}${MARKUP}\x1b[31m\n\u202e.`;
export const shown = (kind) => `${kind}${MARKUP}\\u{1b}[31m\\n\\u{202e}.`;

/** Bytes with markup, control characters and broken UTF-8, and their text. */
export const hostileBytes = (kind) => Buffer.concat([Buffer.from(`${kind}${MARKUP}\0\x1b\r\u202e`), Buffer.from([0xff, 0xc3, 0x28])]);
export const shownBytes = (kind) => `${kind}${MARKUP}\\u{0}\\u{1b}\\r\\u{202e}\\xff\\xc3(`;

export const FORMULAS = ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", " =1"];

/** The records of `orders`. Number N is in partition N % 3, and has the timestamp `orderTime(N)`. */
export const ORDER_COUNT = 240;
const START_MS = Date.now() - 3_600_000;
export const orderTime = (number) => START_MS + number * 1000;
export const BIG_NUMBER = "12345678901234567890123";
export const orderValue = (number) => `{"number":${number},"account":${BIG_NUMBER},"state":"${number % 80 === 7 ? "refunded" : "paid"}"}`;

export class Fixture {
  constructor(url, bootstrap) {
    Object.assign(this, { url, bootstrap });
    const options = { brokers: [bootstrap], clientId: hostile("client"), logLevel: kafkajs.logLevel.NOTHING };
    this.kafka = new kafkajs.Kafka({ ...options, connectionTimeout: 30_000, retry: { initialRetryTime: 50, retries: 12 } });
  }

  /** Runs the command line. */
  ottla(words, input = "") {
    const running = promisify(execFile)(process.env.OTTLA_BIN, [...words.map(String), "--bootstrap-server", this.bootstrap]);
    // A command that needs no input may have ended already.
    running.child.stdin.on("error", () => {}).end(input);
    return running;
  }

  /** The response of the JSON API; null for 404. */
  async api(path, options) {
    const response = await fetch(`${this.url}/api/v1${path}`, options);
    if (response.status === 404) return null;
    assert(response.ok, `${path}: ${response.status} ${response.ok || (await response.text())}`);
    return response.json();
  }

  async createTopic(topic, partitions, replicas) {
    await this.ottla(["topic", "create", topic, "--partitions", partitions, "--replication-factor", replicas]);
  }

  /** The records of a topic, as the command line prints them. */
  async consume(topic) {
    return (await this.ottla(["consume", topic, "--exit"])).stdout;
  }

  async fill(replicas) {
    const topics = Object.entries({ orders: 3, hostile: 1, payments: 1, live: 1 });
    await Promise.all(topics.map(([topic, partitions]) => this.createTopic(topic, partitions, replicas)));
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
    this.producer = this.kafka.producer({ createPartitioner });
    await this.producer.connect();
    const order = (_, n) => ({ partition: n % 3, key: `order-${n}`, value: orderValue(n), timestamp: String(orderTime(n)) });
    await this.producer.send({ topic: "orders", messages: Array.from({ length: ORDER_COUNT }, order) });
    const messages = [
      { key: hostileBytes("key"), value: hostileBytes("value"), headers: { [hostile("header")]: hostileBytes("content") } },
      { key: "json", value: JSON.stringify({ [MARKUP]: `${MARKUP}\u202e` }) },
      { key: "tombstone", value: null },
      ...FORMULAS.map((formula) => ({ key: formula, value: formula, headers: { [formula]: formula } })),
    ];
    await this.producer.send({ topic: "hostile", messages });

    const transactional = this.kafka.producer({ createPartitioner, transactionalId: hostile("id"), transactionTimeout: 600_000 });
    await transactional.connect();
    await (await transactional.transaction()).send({ topic: "payments", messages: [{ value: "undecided" }] });
    await this.ottla(["consume", "hostile", "--group", hostile("group"), "--exit"]);
    const queue = ["--group", hostile("workers"), "--dead-letter-topic", "dlq.mail", "--backoff", "1h"];
    await this.ottla(["queue", "create", "mail", ...queue, "--replication-factor", replicas]);
  }

  /** Runs `use` while the hostile group has a member. */
  async withMember(use) {
    const consumer = this.kafka.consumer({ groupId: hostile("group"), maxWaitTimeInMs: 200 });
    await eventually(() => consumer.subscribe({ topic: "hostile" }));
    await consumer.run({ eachMessage: async () => {} });
    await use();
    await consumer.disconnect();
  }

  /** Opens a connection whose client id is `bytes`, which no client library would send. Returns null if the node closes it. */
  async connectAs(bytes) {
    const [host, port] = this.bootstrap.split(":");
    // The length of an ApiVersions request of version 0, and its header up to the client id.
    const head = Buffer.from([0, 0, 0, 10 + bytes.length, 0, 18, 0, 0, 0, 0, 0, 1, 0, bytes.length]);
    const socket = connect(Number(port), host);
    socket.write(Buffer.concat([head, bytes]));
    return new Promise((resolve, reject) => socket.on("data", () => resolve(socket)).on("end", () => resolve(null)).on("error", reject));
  }
}
