// The surroundings of one pattern: a queue of its own, and the objects that are closed after it.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const PATIENCE_MS = 60_000;

export const HOUR = 3_600_000;

export class Stage {
  name = `guide-${randomUUID()}`;
  /** On Ottla, the node's setting shortens the locks. */
  shortLocks = { lockDuration: 1000, stalledInterval: 500 };
  #opened = [];
  #errors = [];

  constructor(library, connection) {
    this.library = library;
    this.connection = connection;
  }

  /** Resolves with the JSON that `pattern` returns, or with its `crash`. */
  async play(pattern) {
    const late = sleep(PATIENCE_MS, undefined, { ref: false }).then(() => Promise.reject(new Error("timed out")));
    try {
      const result = await Promise.race([pattern(this, this.queue()), late]);
      if (this.#errors.length > 0) throw this.#errors[0];
      return JSON.parse(JSON.stringify(result ?? null, (_, value) => (value === undefined ? "undefined" : value)));
    } catch (error) {
      return { crash: error.message };
    } finally {
      await Promise.all(this.#opened.map((it) => it.close(true)));
    }
  }

  queue(options, name = this.name) {
    return this.keep(new this.library.Queue(name, { connection: this.connection, ...options }));
  }

  worker(processor = async () => {}, options = {}, name = this.name) {
    return this.keep(new this.library.Worker(name, processor, { connection: this.connection, ...options }));
  }

  async events(options) {
    const events = this.keep(new this.library.QueueEvents(this.name, { connection: this.connection, ...options }));
    await events.waitUntilReady();
    return events;
  }

  /** Runs a worker until it has emitted `count` of the `event`, and resolves with their jobs. */
  async work(count, processor, options, event = "completed") {
    const worker = this.worker(processor, options);
    const jobs = (await emitted(worker, event, count)).map(([job]) => job);
    await worker.close();
    return jobs;
  }

  /** The same for failed attempts. */
  fail(count, processor = boom, options = {}) {
    return this.work(count, processor, options, "failed");
  }

  /** Returns `opened`, which is closed after the pattern. An error that it emits fails the pattern. */
  keep(opened) {
    this.#opened.push(opened.on("error", (error) => this.#errors.push(error)));
    return opened;
  }
}

export async function boom() {
  throw new Error("boom");
}

/** Resolves with the arguments of the next `count` events. */
export function emitted(emitter, event, count = 1) {
  const seen = [];
  return new Promise((resolve) => emitter.on(event, (...values) => seen.push(values) === count && resolve([...seen])));
}

/** Resolves once `condition` does with true. */
export async function until(condition) {
  while (!(await condition())) await sleep(50);
}

/** A promise with its method `open`, which resolves it. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

/** Adds a job for each of `names`, one after the other. */
export async function addAll(queue, names, options) {
  const jobs = [];
  for (const name of names) jobs.push(await queue.add(name, {}, options));
  return jobs;
}

export const names = (jobs) => jobs.map((job) => job.name);
export const pick = (object, ...keys) => Object.fromEntries(keys.map((key) => [key, object[key]]));
export const messageOf = (promise) => promise.then(() => "resolved", (error) => error.message);
