// A node for the tests: one queue in memory, on a free port of the loopback interface.

import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

import { Queue, Worker } from "bullmq";

import { ottlaBackend } from "../dist/index.js";

export class MockNode extends EventEmitter {
  /** Every request so far, as `{ route, query, headers, body }`. A route is for example `POST /take`. */
  requests = [];
  /** The jobs that takes will get. */
  waiting = [];
  /** May return `[status, json]`, or a promise of that, in place of the usual response. */
  intercept = () => undefined;
  #server = createServer((request, response) => this.#serve(request, response));
  #offset = 0;

  static async start(test) {
    const node = new MockNode();
    await once(node.#server.listen(0, "127.0.0.1"), "listening");
    node.address = { host: "127.0.0.1", port: node.#server.address().port };
    test.after(() => node.kill());
    return node;
  }

  kill() {
    this.#server.close().closeAllConnections();
  }

  hang() {
    this.intercept = () => new Promise(() => {});
  }

  /** Adds a job for each of `jobs`, which replace fields of a usual one. */
  offer(...jobs) {
    for (const job of jobs) {
      const offset = this.#offset++;
      const id = `mail:0:${offset}`;
      const usual = { attempt: 1, attempts_max: 5, isolate: false, lock_ms: 30_000, timestamp: 7, headers: [] };
      this.waiting.push({ id, partition: 0, offset, receipt: id, value: "{}", ...usual, ...job });
    }
    this.emit("offer");
  }

  sent(route) {
    return this.requests.filter((request) => request.route === route);
  }

  get acknowledgements() {
    return this.requests.flatMap((request) => request.body?.acknowledge ?? []);
  }

  /** Resolves once `condition` holds, which is checked after each request. */
  async until(condition) {
    while (!condition()) await once(this, "request");
  }

  async #serve(incoming, response) {
    const url = new URL(incoming.url, "http://localhost");
    const route = `${incoming.method} ${url.pathname.replace("/api/v1/queues/mail", "")}`.trim();
    const body = JSON.parse((await text(incoming)) || "null");
    const request = { route, query: Object.fromEntries(url.searchParams), headers: incoming.headers, body };
    this.requests.push(request);
    this.emit("request");
    const [status, json] = (await this.intercept(request)) ?? [200, await this.#usual(request)];
    response.writeHead(status).end(JSON.stringify(json));
  }

  async #usual({ route, query, body }) {
    if (route === "POST /jobs") return { jobs: body.jobs.map(() => ({ id: `mail:0:${this.#offset++}` })) };
    if (route !== "POST /take") return { settings: { order_by_key: false, rate_max: null } };
    if (query.wait && this.waiting.length === 0) {
      await once(this, "offer", { signal: AbortSignal.timeout(20) }).catch(() => {});
    }
    const acknowledged = body?.acknowledge.map(() => ({ status: 200 }));
    return { jobs: this.waiting.splice(0, Number(query.max)), acknowledged };
  }
}

/** A queue on a backend with the options `backend`. */
export function openQueue(test, backend, options) {
  const queue = new Queue("mail", { connection: {}, ...options }, ottlaBackend(backend));
  test.after(() => queue.close());
  // Each call rejects with the same error.
  return queue.on("error", () => {});
}

/** A worker that collects its error events in `errors`. */
export function startWorker(test, backend, processor, options) {
  const worker = new Worker("mail", processor, { connection: {}, ...options }, ottlaBackend(backend));
  worker.errors = [];
  test.after(() => worker.close(true));
  return worker.on("error", (error) => worker.errors.push(error.message));
}

/** Resolves with the arguments of the next `count` events. Unlike `once`, it outlasts error events. */
export function events(emitter, name, count = 1) {
  const seen = [];
  return new Promise((resolve) => emitter.on(name, (...values) => seen.push(values) === count && resolve(seen)));
}

/** A promise with its method `open`, which resolves it. */
export function gate() {
  const { promise, resolve } = Promise.withResolvers();
  return Object.assign(promise, { open: resolve });
}
