// `QueueEvents`: follows the changes of a queue's jobs, whichever worker makes them.

import type { EventEmitter } from "node:events";

import { pauseMs } from "../cluster.js";
import { toError } from "../errors.js";
import type { Untyped } from "../job.js";
import { Reporter } from "../reporter.js";
import { BASE_OPTIONS, QueueBase, type QueueBaseOptions } from "./base.js";
import { Feed, type JobEvent, MISSING_EVENTS } from "./feed.js";
import type { JobProgress } from "./job.js";
import { setReturnvalue } from "./notes.js";
import { Store } from "./store.js";
import { checkKnown } from "./unsupported.js";

/** The seconds that one request waits for a change. */
const WAIT = 15;

export interface QueueEventsOptions extends QueueBaseOptions {
  autorun?: boolean;
  /** Any value is met, because an event ends the wait. */
  blockingTimeout?: number;
}

export interface QueueEventsListener<Result = Untyped> {
  /** `returnvalue` throws if the result was too long to be stored. */
  completed: [event: { jobId: string; returnvalue: Result; prev?: string }, id: string];
  /** The job has failed for good. */
  failed: [event: { jobId: string; failedReason: string; prev?: string }, id: string];
  "retries-exhausted": [event: { jobId: string; attemptsMade: string }, id: string];
  /** Of reports in quick succession, only the last may arrive. */
  progress: [event: { jobId: string; data: JobProgress }, id: string];
  error: [error: Error];
}

export class QueueEvents<Result = Untyped> extends QueueBase<QueueEventsListener<Result>> {
  readonly opts: QueueEventsOptions;
  readonly #store: Store;
  readonly #reporter: Reporter;
  readonly #feed: Feed;
  #running: Promise<void> | undefined;
  #events = 0;

  constructor(name: string, options: QueueEventsOptions = {}) {
    super(name, options, MISSING_EVENTS);
    checkKnown("QueueEvents", options, [...BASE_OPTIONS, "autorun", "blockingTimeout"]);
    this.opts = options;
    this.#store = new Store(name, options);
    this.#feed = new Feed(this.#store);
    this.#reporter = new Reporter(this as EventEmitter, `events of ${name}`);
    if (options.autorun ?? true) void this.run();
  }

  /** Node's own declaration accepts any name, so a missing event would compile. */
  override on<Event extends string | symbol>(
    event: Event & keyof QueueEventsListener,
    listener: (
      ...values: Event extends keyof QueueEventsListener ? QueueEventsListener<Result>[Event] : Untyped
    ) => void,
  ): this {
    return super.on(event, listener as never);
  }

  /** Resolves once it would miss no later event. */
  async waitUntilReady(): Promise<void> {
    await (this.#running ? this.#feed.start() : this.#store.api.ready());
  }

  /** Starts one that has `autorun: false`. Resolves when it is closed. */
  async run(): Promise<void> {
    if (this.#running) throw new Error("Queue Events is already running.");
    this.#running = this.#follow();
    await this.#running;
  }

  close(): Promise<void> {
    this.closing ??= this.#store.close().then(() => this.#running);
    return this.closing;
  }

  async #follow(): Promise<void> {
    const { api } = this.#store;
    for (let failures = 0; !this.closing;) {
      try {
        for (const event of await this.#feed.next(WAIT)) this.#onEvent(event);
        failures = 0;
      } catch (error) {
        if (!this.closing) this.#reporter.report(toError(error));
        await api.cluster.pause(pauseMs(++failures));
      }
    }
  }

  #onEvent({ name, fields, ending }: JobEvent): void {
    if (name === "completed") setReturnvalue(fields, fields.jobId, ending);
    this.#emit(name, fields);
  }

  #emit(name: string, event: { jobId: string; [field: string]: unknown }): void {
    const id = `${Date.now()}-${this.#events++}`;
    this.#reporter.notify(name, event, id);
    this.#reporter.notify(`${name}:${event.jobId}`, event, id);
  }
}
