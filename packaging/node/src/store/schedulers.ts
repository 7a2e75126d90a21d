// Job schedulers. Each is a schedule of the cluster that skips its tick while its last job waits.
//
// The ticks of an interval are its multiples since 1970, but BullMQ counts from the call. So the first job is added here,
// and the schedule delays the others by the difference.
//
// A schedule has no dates, so it also ticks before `startDate`. A worker drops such an *early* job, unless that has waited
// beyond the first real tick, which the schedule has then skipped.

import type { JobsOptions } from "bullmq";

import { optional, text } from "../check.js";
import { unless } from "../errors.js";
import type * as wire from "../wire.js";
import { foreignOptions, headersWithRetries, headerValue } from "./headers.js";
import { parseOrKeep } from "./notes.js";
import { encodeJob, labelOf, type Repeat } from "./options.js";
import type { Store } from "./store.js";

const DELAY = "ottla-delay-ms";
const DELAY_MS_MAX = 30 * 24 * 3600 * 1000;

/** The most of an interval that its jobs are delayed. A job must have begun before the next tick, or that is skipped. */
const DELAY_SHARE_MAX = 0.9;

/** The job of each tick. */
interface Template {
  name: string;
  data: unknown;
  opts: JobsOptions;
}

export interface Scheduler extends Omit<Repeat, "firstTick">, Template {
  /** The time of the next job, in milliseconds since 1970. */
  next: number | undefined;
}

export class Schedulers {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Resolves with the id and the delay of the next job. With `immediately`, a `pattern` gets one at once too. */
  async upsert(repeat: Repeat, { name, data, opts }: Template, immediately: boolean): Promise<[string, number]> {
    const { key, every, pattern, tz: zone } = repeat;
    const route = scheduleRoute(key);
    const job = { ...encodeJob(name, data, { opts, repeat }), id: jobKey(key) };

    const old = await this.#store.schedule(key);
    const isNew = !old || (old.every_ms ?? undefined) !== every || (old.cron ?? undefined) !== pattern;
    const delay = isNew ? phaseOf(every) : delayOf(old);
    const own = Object.entries({ "ottla-id": job.id, "ottla-priority": job.priority, [DELAY]: delay });
    const extras = own.filter(([, value]) => value).map(([key, value]) => ({ key, value: String(value) }));
    const headers = [...headersWithRetries(job), ...extras];
    const body: wire.NewSchedule = {
      cron: pattern,
      zone,
      every_ms: every,
      value: job.value,
      headers,
      skip_if_waiting: true,
    };
    const schedule = await this.#store.api.call<wire.Schedule>("PUT", route, JSON.stringify(body));

    const isSame = old?.value === job.value && JSON.stringify(old.headers) === JSON.stringify(schedule.headers);
    const cancelledUntil = old && (isNew || !isSame) ? await this.#cancelDelayed(key) : undefined;
    const now = Date.now();
    const due = (isNew && every) || immediately ? now : isNew ? undefined : cancelledUntil;
    const next = due ?? nextOf(schedule) ?? now;
    const first = { ...job, unique_until: "end" as const, delay_ms: Math.max(0, next - now) || undefined };
    const [id = `repeat:${key}:${next}`] = due === undefined ? [] : await this.#store.add([first]);
    return [id, Math.max(0, next - now)];
  }

  async remove(key: string): Promise<boolean> {
    const removed = await unless([404], this.#store.api.call("DELETE", scheduleRoute(key)));
    if (removed) await this.#cancelDelayed(key);
    return removed !== undefined;
  }

  /** From the one whose job is next. */
  async list(): Promise<Scheduler[]> {
    const all: Scheduler[] = [];
    for await (const schedule of this.#store.schedules()) all.push(decode(schedule));
    return all.sort((one, other) => (one.next ?? 0) - (other.next ?? 0));
  }

  async get(key: string): Promise<Scheduler | undefined> {
    return optional(await this.#store.schedule(key), decode);
  }

  /** True for a job that must not run. A schedule has no dates, so a worker keeps them, and deletes it after its end. */
  async isSurplus(taken: wire.TakenJob, report: (error: Error) => void): Promise<boolean> {
    const { repeat, past } = labelOf(taken.headers) ?? {};
    if (!repeat || past) return false;
    const { key, endDate = Infinity } = repeat;
    const { due, isEarly } = tickOf(taken.headers);
    if (due > endDate) await this.#deleteIfEnded(key, due).catch(report);
    if (due > endDate || (isEarly && Date.now() < due)) return true;

    // A schedule does not know the job that `upsert` has added, so one of its own may wait behind that.
    const mayHaveSuccessor = (isEarly || Number.isNaN(due)) && taken.attempt === 1;
    const last = mayHaveSuccessor ? await this.#store.search(jobKey(key)) : undefined;
    if (!last || last.id === taken.id || !["waiting", "active"].includes(last.state)) return false;
    return tickOf(last.record?.headers ?? []).due <= Math.min(endDate, Date.now());
  }

  async #deleteIfEnded(key: string, due: number): Promise<void> {
    const schedule = await this.#store.schedule(key);
    if (!((labelOf(schedule?.headers)?.repeat?.endDate ?? Infinity) < due)) return;
    await unless([404], this.#store.api.call("DELETE", scheduleRoute(key)));
  }

  /** Cancels the job of a tick that is not due yet. Resolves with the end of its delay, if it had one. */
  async #cancelDelayed(key: string): Promise<number | undefined> {
    const last = await this.#store.search(jobKey(key));
    const tick = tickOf(last?.record?.headers ?? []);
    if (last?.state === "waiting" && tick.isEarly && Date.now() < tick.due) await this.#store.cancel(last);
    return last?.state === "delayed" && (await this.#store.cancel(last)) ? (last.until ?? undefined) : undefined;
  }
}

/** The time for which a job is due, which is NaN unless a schedule has added it. */
function tickOf(headers: wire.Header[]): { due: number; isEarly: boolean } {
  const { startDate = 0, firstTick = startDate } = labelOf(headers)?.repeat ?? {};
  const due = Number(headerValue(headers, "ottla-tick") ?? Number.NaN) + Number(headerValue(headers, DELAY) ?? 0);
  return due <= startDate ? { due: firstTick, isEarly: true } : { due, isEarly: false };
}

/** The id by which a node finds the latest job of a scheduler. */
export function jobKey(key: string): string {
  return `repeat:${key}`;
}

function scheduleRoute(key: string): string {
  return `/schedules/${encodeURIComponent(text("a scheduler's id", key))}`;
}

function phaseOf(every: number | undefined): number {
  return every ? Math.floor(Math.min(Date.now() % every, every * DELAY_SHARE_MAX, DELAY_MS_MAX)) : 0;
}

function delayOf({ headers }: wire.Schedule): number {
  return Number(headerValue(headers, DELAY) ?? 0);
}

function nextOf(schedule: wire.Schedule): number | undefined {
  if (schedule.next_tick === null) return undefined;
  const { startDate = 0, firstTick } = labelOf(schedule.headers)?.repeat ?? {};
  if (firstTick && schedule.next_tick <= startDate) return firstTick;
  const next = schedule.next_tick + delayOf(schedule);
  // The job of the last tick may not be due yet.
  const previous = next - (schedule.every_ms ?? 0);
  return previous > Date.now() ? previous : next;
}

function decode(schedule: wire.Schedule): Scheduler {
  const { opts, repeat } = labelOf(schedule.headers) ?? {};
  return {
    key: schedule.name,
    name: headerValue(schedule.headers, "name") ?? schedule.name,
    pattern: schedule.cron ?? undefined,
    tz: schedule.zone ?? undefined,
    every: schedule.every_ms ?? undefined,
    startDate: repeat?.startDate,
    endDate: repeat?.endDate,
    next: nextOf(schedule),
    data: parseOrKeep(schedule.value),
    opts: opts ?? foreignOptions(schedule.headers),
  };
}
