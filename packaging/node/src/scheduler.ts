// Job schedulers, which Ottla calls schedules, and their form in a request.

import { checkOptions, integer, optional, text } from "./check.js";
import { parseOrKeep, type Untyped } from "./job.js";
import {
  decodeHeaders,
  encodeJob,
  headersWithRetries,
  IGNORED_OPTIONS,
  type JobsOptions,
  withDefaults,
} from "./job-options.js";
import type * as wire from "./wire.js";

/** Either `pattern` or `every`. */
export interface RepeatOptions {
  /** A cron expression. */
  pattern?: string;
  /** The time zone of `pattern`, such as `Europe/Berlin`. The default is UTC, not the zone of this machine. */
  tz?: string;
  /** An interval in milliseconds. The ticks are its multiples since 1970. */
  every?: number;
}

/** The job of each tick. */
export interface JobTemplate<Data = Untyped, Name extends string = string> {
  /** By default the scheduler's id. */
  name?: Name;
  data?: Data;
  opts?: Pick<JobsOptions, "attempts" | "backoff" | "removeOnComplete" | "removeOnFail">;
}

export interface JobScheduler<Data = Untyped> extends RepeatOptions {
  /** The scheduler's id. */
  key: string;
  /** The name of its jobs. */
  name: string;
  /** The next tick, in milliseconds since 1970. */
  next: number | undefined;
  template: { data: Data; opts: JobsOptions };
}

export function scheduleRoute(id: string): string {
  return `/schedules/${encodeURIComponent(text("a scheduler's id", id))}`;
}

export function encodeSchedule(
  id: string,
  repeat: RepeatOptions,
  template: JobTemplate,
  { attempts, backoff }: JobsOptions,
): wire.NewSchedule {
  checkOptions("repeat", repeat, ["pattern", "tz", "every"]);
  checkOptions("template", template, ["name", "data", "opts"]);
  checkOptions("scheduled job", template.opts ?? {}, ["attempts", "backoff", ...IGNORED_OPTIONS]);
  if ((repeat.pattern === undefined) === (repeat.every === undefined)) {
    throw new TypeError("a scheduler has either pattern or every");
  }
  const job = encodeJob(template.name ?? id, template.data, withDefaults({ attempts, backoff }, template.opts ?? {}));
  return {
    cron: optional(repeat.pattern, (pattern) => text("pattern", pattern)),
    zone: optional(repeat.tz, (zone) => text("tz", zone)),
    every_ms: optional(repeat.every, (every) => integer("every", every, 1)),
    value: job.value,
    headers: headersWithRetries(job),
  };
}

export function decodeSchedule(schedule: wire.Schedule): JobScheduler {
  const { name, opts } = decodeHeaders(schedule.headers);
  return {
    key: schedule.name,
    name: name || schedule.name,
    pattern: schedule.cron ?? undefined,
    tz: schedule.zone ?? undefined,
    every: schedule.every_ms ?? undefined,
    next: schedule.next_tick ?? undefined,
    template: { data: parseOrKeep(schedule.value), opts },
  };
}
