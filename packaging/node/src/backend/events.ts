// The events of a queue as the entries of a Redis stream, which is how `QueueEvents` reads them.

import type { EventEmitter } from "node:events";
import { hasStatus } from "../errors.js";
import { Feed, type JobEvent, MISSING_EVENTS } from "../store/feed.js";
import type { Store } from "../store/store.js";
import { unsupported } from "../store/unsupported.js";
import { warnOnce } from "../warn.js";
import { returnvalueOf, TOO_LONG } from "./json.js";

/** The seconds that one request waits for a change. BullMQ only repeats its call after a timeout. */
const WAIT = 15;

const MISSING_PAUSE_MS = 100;

type Entry = [id: string, fields: string[]];

export class Events {
  readonly #store: Store;
  readonly #feed: Feed;
  #hasBegun = false;
  #count = 0;

  constructor(store: Store, emitter: EventEmitter | undefined, lastEventId = "$") {
    const replays = lastEventId === "0" || lastEventId === "0-0";
    if (!replays && lastEventId !== "$") throw unsupported(`the lastEventId "${lastEventId}"`, 'use "$" or "0-0"');
    this.#store = store;
    this.#feed = new Feed(store, replays);

    const hint = "it emits only completed, failed, retries-exhausted and progress";
    if (!emitter) warnOnce("OTTLA_EVENTS", `QueueEvents lacks events on Ottla: ${hint}`);
    // Such a listener would wait for ever. BullMQ catches the error, and emits it.
    emitter?.on("newListener", (event) => {
      if (MISSING_EVENTS.includes(String(event).split(":")[0] ?? ""))
        throw unsupported(`the event "${event}" of QueueEvents`, hint);
    });
  }

  begin(): void {
    this.#hasBegun = true;
  }

  /** Resolves once a `QueueEvents` that runs would miss no later event. */
  async ready(): Promise<void> {
    if (this.#hasBegun) await this.#feed.start();
  }

  async read(): Promise<Entry[]> {
    try {
      return (await this.#feed.next(WAIT)).flatMap((event) => this.#entriesOf(event));
    } catch (error) {
      const { cluster } = this.#store.api;
      if (!cluster.isClosed && !hasStatus(error, 404)) throw error;
      // The queue is being obliterated, and the next read creates it again.
      await cluster.pause(MISSING_PAUSE_MS);
      return [];
    }
  }

  #entriesOf({ name, fields, ending }: JobEvent): Entry[] {
    if (name === "progress") return [this.#entry(name, { ...fields, data: JSON.stringify(fields.data) })];
    if (name !== "completed") return [this.#entry(name, fields)];

    // Only `waitUntilFinished` listens to the failure of one job. It must not resolve with a wrong result.
    const refusal = ending.isTooLong ? [this.#entry(`failed:${fields.jobId}`, { failedReason: TOO_LONG })] : [];
    return [...refusal, this.#entry(name, { ...fields, returnvalue: returnvalueOf(ending) })];
  }

  #entry(event: string, fields: object): Entry {
    return [`${Date.now()}-${this.#count++}`, Object.entries({ event, ...fields }).flat()];
  }
}
