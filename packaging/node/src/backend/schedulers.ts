// Job schedulers. The cluster adds their jobs, so a worker has no next job to add.

import type { JobsOptions, RepeatableOptions } from "bullmq";

import { integer } from "../check.js";
import { type Scheduler, Schedulers } from "../store/schedulers.js";
import { unsupported } from "../store/unsupported.js";
import { Handover } from "./handover.js";
import { checkJobOptions } from "./options.js";
import { Settings } from "./settings.js";

/** The options that a scheduler passes on to its jobs. */
const TEMPLATE_OPTIONS = [
  ...["attempts", "backoff", "keepLogs", "priority"],
  ...["removeOnComplete", "removeOnFail", "sizeLimit", "stackTraceLimit"],
];

export abstract class Scheduling extends Settings {
  readonly #schedulers = new Schedulers(this.store);
  readonly #listed = new Handover<Scheduler>();

  async addJobScheduler(
    key: string,
    next: number,
    data: string,
    templateOptions: JobsOptions,
    { name, pattern, tz, every, startDate, endDate, limit, offset }: RepeatableOptions,
    firstOptions: JobsOptions,
  ): Promise<[string, number]> {
    if (this.owner.options.settings?.repeatStrategy)
      throw unsupported("repeatStrategy", "the cluster computes the ticks");
    if (limit !== undefined || offset)
      throw unsupported(`a scheduler's ${offset ? "offset" : "limit"}`, "use its dates");
    if (every && startDate) throw unsupported("a scheduler with both every and startDate", "use a pattern");
    const checked = checkJobOptions(templateOptions, this.owner.backendOptions);
    if (checked.group) throw unsupported("a scheduler's group", "the key of its jobs is its id");
    if (checked.deduplication) throw unsupported("a scheduler's deduplication", "a tick is skipped while a job waits");

    // BullMQ shows `immediately` only by a first job without a delay.
    const immediately = Boolean(pattern) && firstOptions.delay === 0 && !startDate;
    const repeat = {
      key,
      startDate,
      endDate,
      // A node computes ticks only from the present.
      firstTick: startDate && startDate > Date.now() ? next : undefined,
      pattern: pattern || undefined,
      tz: pattern ? (tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone) : undefined,
      every: every ? integer("every", every, 1000) : undefined,
    };
    const opts = Object.fromEntries(Object.entries(checked).filter(([option]) => TEMPLATE_OPTIONS.includes(option)));
    return this.#schedulers.upsert(repeat, { name, data: JSON.parse(data), opts }, immediately);
  }

  async updateJobSchedulerNextMillis(): Promise<null> {
    return null;
  }

  /** Resolves with 0 if there was one. */
  async removeJobScheduler(key: string): Promise<number> {
    return (await this.#schedulers.remove(key)) ? 0 : 1;
  }

  async isJobScheduler(key: string): Promise<boolean> {
    return (await this.#schedulers.get(key)) !== undefined;
  }

  async getJobScheduler(key: string): Promise<[string[] | null, string | null]> {
    const scheduler = await this.#schedulers.get(key);
    return scheduler ? [Object.entries(hashOf(scheduler)).flat(), scheduler.next?.toString() ?? null] : [null, null];
  }

  async getJobSchedulerData(key: string): Promise<Record<string, string>> {
    const scheduler = this.#listed.take(key) ?? (await this.#schedulers.get(key));
    return scheduler ? hashOf(scheduler) : {};
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const all = await this.#schedulers.list();
    const range = (asc ? all : all.reverse()).slice(start, end === -1 ? undefined : end + 1);
    for (const scheduler of range) this.#listed.put(scheduler.key, scheduler);
    return range.flatMap(({ key, next }) => [key, String(next)]);
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.#schedulers.list()).length;
  }
}

/** The fields that BullMQ keeps in Redis. */
function hashOf({ name, pattern, tz, every, startDate, endDate, data, opts }: Scheduler): Record<string, string> {
  const texts = { data: JSON.stringify(data), opts: JSON.stringify(opts) };
  const fields = Object.entries({ name, pattern, tz, every, startDate, endDate, ...texts });
  return Object.fromEntries(fields.flatMap(([field, value]) => (value === undefined ? [] : [[field, String(value)]])));
}
