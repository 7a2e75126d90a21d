// Follows the changes of a queue's jobs, and turns them into BullMQ's events.

import type * as wire from "../wire.js";
import { finishedState } from "./finished.js";
import { type Ending, endingOf, interimOf } from "./notes.js";
import { idOf, type Store } from "./store.js";

/** The jobs whose last events are remembered, so that a further change of one does not repeat them. */
const SEEN_MAX = 20_000;

/** A queue keeps no trace of these. */
export const MISSING_EVENTS = [
  ...["active", "added", "cleaned", "debounced", "deduplicated", "delayed", "drained", "duplicated"],
  ...["paused", "removed", "resumed", "stalled", "waiting", "waiting-children"],
];

export interface JobEvent {
  name: "progress" | "completed" | "failed" | "retries-exhausted";
  /** Without the `returnvalue`, which `ending` has unless it was too long. */
  fields: { jobId: string; [field: string]: unknown };
  ending: Ending;
}

export class Feed {
  readonly #store: Store;
  readonly #seen = new Map<string, { report: unknown; end: string | undefined; time: number }>();
  /** The failures until this time are not news: they precede the feed, or have left `#seen`. */
  #horizon = Date.now();
  #cursor: Promise<string> | undefined;

  /** It begins at the present, or with `replays` at the oldest change that the queue remembers. */
  constructor(store: Store, replays = false) {
    this.#store = store;
    this.#cursor = replays ? Promise.resolve("0:0") : undefined;
  }

  /** Resolves once it would miss no later event. */
  start(): Promise<string> {
    this.#cursor ??= this.#store.api.call<wire.Changes>("GET", "/changes").then(
      ({ cursor }) => cursor,
      (error) => {
        this.#cursor = undefined;
        throw error;
      },
    );
    return this.#cursor;
  }

  /** The next events, after waiting up to `wait` seconds for a change. A failure loses none. */
  async next(wait: number): Promise<JobEvent[]> {
    const query = { cursor: await this.start(), limit: 1000, wait };
    const { items, cursor } = await this.#store.api.call<wire.Changes>("GET", "/changes", undefined, query);
    const jobIds: string[] = [];
    for (const status of items) jobIds.push(await this.#jobIdOf(status));

    this.#cursor = Promise.resolve(cursor);
    return items.flatMap((status, index) => this.#eventsOf(status, jobIds[index] as string));
  }

  /** Other kinds of workers do not note the id. A change without an event needs none. */
  async #jobIdOf(status: wire.Job): Promise<string> {
    const noted = endingOf(status).jobId ?? interimOf(status).jobId;
    if (noted !== undefined || !(status.progress || finishedState(status))) return noted ?? "";
    return idOf(status, (await this.#store.at(status))?.record ?? null);
  }

  #eventsOf(status: wire.Job, jobId: string): JobEvent[] {
    const [ending, interim] = [endingOf(status), interimOf(status)];
    const state = finishedState(status) ?? (this.#isDroppedFailure(status, ending) ? "failed" : undefined);
    const now = { report: interim.reports ?? status.progress, end: state && `${state} ${ending.finishedOn}` };
    const before = this.#seen.get(status.id);
    const hasProgress = interim.progress !== undefined && now.report !== before?.report;
    const hasEnded = now.end !== undefined && now.end !== before?.end && !ending.isSkipped;
    if (!hasProgress && !hasEnded) return [];

    this.#seen.delete(status.id);
    // A completed job changes no more.
    if (status.state !== "completed") this.#seen.set(status.id, { ...now, time: ending.finishedOn ?? 0 });
    if (this.#seen.size > SEEN_MAX) this.#forgetOldest();

    const events: JobEvent[] = [];
    const add = (name: JobEvent["name"], fields: object) => events.push({ name, fields: { jobId, ...fields }, ending });
    if (hasProgress) add("progress", { data: interim.progress });
    if (hasEnded && state === "completed") add("completed", { prev: "active" });
    if (hasEnded && state === "failed") {
      add("failed", { failedReason: ending.failedReason, prev: "active" });
      if (ending.isExhausted) add("retries-exhausted", { attemptsMade: String(ending.attemptsMade) });
    }
    return events;
  }

  /** Later failures may make `removeOnFail` remove a job before the feed has seen it dead. */
  #isDroppedFailure({ state, result }: wire.Job, { keep, finishedOn = 0 }: Ending): boolean {
    return state === "cancelled" && !result && keep !== undefined && finishedOn > this.#horizon;
  }

  #forgetOldest(): void {
    const [oldest] = this.#seen;
    if (!oldest) return;
    this.#seen.delete(oldest[0]);
    this.#horizon = Math.max(this.#horizon, oldest[1].time);
  }
}
