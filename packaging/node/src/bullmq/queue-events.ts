// `QueueEvents`: follows the changes of a queue's jobs, whichever worker makes them.

import type { EventEmitter } from "node:events";

import { pauseMs } from "../cluster.js";
import { toError } from "../errors.js";
import type { Untyped } from "../job.js";
import { Reporter } from "../reporter.js";
import type * as wire from "../wire.js";
import { BASE_OPTIONS, QueueBase, type QueueBaseOptions } from "./base.js";
import { finishedState } from "./finished.js";
import type { JobProgress } from "./job.js";
import { endingOf, interimOf, setReturnvalue } from "./notes.js";
import { idOf, Store } from "./store.js";
import { checkKnown } from "./unsupported.js";

/** The seconds that one request waits for a change. */
const WAIT = 15;

/** The jobs whose last events are remembered, so that a further change of one does not repeat them. */
const SEEN_MAX = 20_000;

/** A queue keeps no trace of these. */
const MISSING = [
  ...["active", "added", "cleaned", "debounced", "deduplicated", "delayed", "drained", "duplicated"],
  ...["paused", "removed", "resumed", "stalled", "waiting", "waiting-children"],
];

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
  readonly #seen = new Map<string, { report: unknown; end: string | undefined }>();
  #start: Promise<string> | undefined;
  #running: Promise<void> | undefined;
  #events = 0;

  constructor(name: string, options: QueueEventsOptions = {}) {
    super(name, options, MISSING);
    checkKnown("QueueEvents", options, [...BASE_OPTIONS, "autorun", "blockingTimeout"]);
    this.opts = options;
    this.#store = new Store(name, options);
    this.#reporter = new Reporter(this as EventEmitter, `events of ${name}`);
    if (options.autorun ?? true) void this.run();
  }

  /** Resolves once it would miss no later event. */
  async waitUntilReady(): Promise<void> {
    await (this.#running ? this.#firstCursor() : this.#store.api.ready());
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

  #firstCursor(): Promise<string> {
    this.#start ??= this.#store.api.call<wire.Changes>("GET", "/changes").then(
      ({ cursor }) => cursor,
      (error) => {
        this.#start = undefined;
        throw error;
      },
    );
    return this.#start;
  }

  async #follow(): Promise<void> {
    const { api } = this.#store;
    let cursor: string | undefined;
    for (let failures = 0; !this.closing; ) {
      try {
        cursor ??= await this.#firstCursor();
        const changes = await api.call<wire.Changes>("GET", "/changes", undefined, { cursor, limit: 1000, wait: WAIT });
        for (const status of changes.items) await this.#onChange(status);
        cursor = changes.cursor;
        failures = 0;
      } catch (error) {
        if (!this.closing) this.#reporter.report(toError(error));
        await api.cluster.pause(pauseMs(++failures));
      }
    }
  }

  async #onChange(status: wire.Job): Promise<void> {
    const [state, ending, interim] = [finishedState(status), endingOf(status), interimOf(status)];
    const now = { report: interim.reports ?? status.progress, end: state && `${state} ${ending.finishedOn}` };
    const before = this.#seen.get(status.id);
    const hasProgress = interim.progress !== undefined && now.report !== before?.report;
    const hasEnded = now.end !== undefined && now.end !== before?.end && !ending.isSkipped;
    if (!hasProgress && !hasEnded) return;

    // Other kinds of workers do not note the id.
    const jobId = ending.jobId ?? interim.jobId ?? idOf(status, (await this.#store.at(status))?.record ?? null);
    this.#seen.delete(status.id);
    // A completed job changes no more.
    if (state !== "completed") this.#seen.set(status.id, now);
    if (this.#seen.size > SEEN_MAX) this.#seen.delete(this.#seen.keys().next().value as string);

    if (hasProgress) this.#emit("progress", { jobId, data: interim.progress });
    if (hasEnded && state === "completed") {
      const event = { jobId, prev: "active" };
      setReturnvalue(event, jobId, ending);
      this.#emit("completed", event);
    } else if (hasEnded) {
      this.#emit("failed", { jobId, failedReason: ending.failedReason, prev: "active" });
      if (ending.isExhausted) this.#emit("retries-exhausted", { jobId, attemptsMade: String(ending.attemptsMade) });
    }
  }

  #emit(name: string, event: { jobId: string; [field: string]: unknown }): void {
    const id = `${Date.now()}-${this.#events++}`;
    this.#reporter.notify(name, event, id);
    this.#reporter.notify(`${name}:${event.jobId}`, event, id);
  }
}
