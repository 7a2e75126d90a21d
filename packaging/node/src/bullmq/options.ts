// The options of a job, and their form in a request.
//
// Stored format: the header `bullmq` has a `Label` as JSON, and `name` the job's name.

import { integer, optional, text } from "../check.js";
import { delayMs, headerValue } from "../job-options.js";
import type * as wire from "../wire.js";
import type { Ending } from "./notes.js";
import { checkKnown, unsupported } from "./unsupported.js";

export const PRIORITY_MAX = 255;

/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
export const STALLS_MAX = 10;

/** One more for the first time that the job is put off, and one in which its worker fails it for its stalls. */
const SPARE_DELIVERIES = STALLS_MAX + 2;
const DELIVERIES_MAX = 1000;

export const ATTEMPTS_MAX = DELIVERIES_MAX - SPARE_DELIVERIES;

const LABEL = "bullmq";

export interface BackoffOptions {
  /** Any other type is left to the worker's `settings.backoffStrategy`. */
  type: "fixed" | "exponential" | (string & {});
  delay?: number;
  /** The most that chance takes off a pause, from 0 to 1. */
  jitter?: number;
}

/** The finished jobs to keep: the latest `count`, and those of the last `age` seconds. */
export interface KeepJobs {
  count?: number;
  age?: number;
}

export interface DeduplicationOptions {
  id: string;
  /** The milliseconds for which the id is taken. Without them it is taken until the job has ended. */
  ttl?: number;
}

export interface DefaultJobOptions {
  /** 1 by default. */
  attempts?: number;
  backoff?: number | BackoffOptions;
  delay?: number;
  /** From 1 to 255, which goes last. Jobs without one go first. */
  priority?: number;
  /** Has no effect, because jobs have no logs. */
  keepLogs?: number;
  removeOnComplete?: boolean | number | KeepJobs;
  removeOnFail?: boolean | number | KeepJobs;
  sizeLimit?: number;
  stackTraceLimit?: number;
  timestamp?: number;
}

export interface JobsOptions extends DefaultJobOptions {
  jobId?: string;
  deduplication?: DeduplicationOptions;
  /** In a queue with `orderByKey`, the jobs of one id run one at a time and in order. */
  group?: { id: string | number };
}

/** The facts of a job that never change. */
export interface Label {
  opts: JobsOptions;
  /** By default that of the record. */
  timestamp?: number;
  /** Present if the job's id is not that of its place. */
  id?: string;
  /** The last attempt of the job that this record replaces. */
  past?: Ending;
  /** The progress of that job. */
  progress?: unknown;
  /** Present in the jobs of a scheduler. */
  repeat?: Repeat;
}

export interface Repeat {
  key: string;
  startDate?: number;
  endDate?: number;
  /** The tick after a `startDate` that was in the future. */
  firstTick?: number;
  pattern?: string;
  tz?: string;
  every?: number;
}

export const TEMPLATE_OPTIONS = [
  "attempts",
  "backoff",
  "keepLogs",
  "priority",
  "removeOnComplete",
  "removeOnFail",
  "sizeLimit",
  "stackTraceLimit",
];
const KNOWN = [...TEMPLATE_OPTIONS, "delay", "timestamp", "jobId", "deduplication", "group"];

/** Checks `options` over `defaults`, and returns them as a job has them. */
export function normalize(defaults: JobsOptions, options: JobsOptions = {}): JobsOptions {
  const given = Object.entries({ ...defaults, ...options }).filter(([name, value]) => {
    return value !== undefined && value !== null && !(name === "lifo" && value === false);
  });
  const opts: JobsOptions = { attempts: 0, ...Object.fromEntries(given) };
  checkKnown("job", opts, KNOWN);
  integer("attempts", opts.attempts, 0, ATTEMPTS_MAX);
  if (opts.backoff === 0) delete opts.backoff;
  if (opts.backoff !== undefined) opts.backoff = checkBackoff(opts.backoff);
  checkPriority(opts);
  checkIds(opts);
  keepOf("removeOnComplete", opts.removeOnComplete);
  keepOf("removeOnFail", opts.removeOnFail);
  return opts;
}

/** The rule that the option `name` stands for. An empty one keeps all jobs. */
export function keepOf(name: string, option: DefaultJobOptions["removeOnFail"]): KeepJobs | undefined {
  if (option === undefined) return undefined;
  if (typeof option === "boolean") return option ? { count: 0 } : {};
  if (typeof option === "number") return option < 0 ? {} : { count: option };
  // `limit` only spreads BullMQ's removals over time.
  checkKnown(name, option, ["count", "age", "limit"]);
  return { count: option.count, age: option.age };
}

export function encodeJob(name: string, data: unknown, label: Label): wire.NewJob {
  const { opts } = label;
  if (typeof name !== "string") throw new TypeError("a job's name must be a string");
  const value = JSON.stringify(data) ?? "{}";
  if (opts.sizeLimit && Buffer.byteLength(value) > opts.sizeLimit) {
    throw new Error(`The size of job ${name} exceeds the limit ${opts.sizeLimit} bytes`);
  }
  return {
    value,
    headers: [
      { key: "name", value: name.toWellFormed() },
      { key: LABEL, value: JSON.stringify(label) },
    ],
    key: optional(opts.group, ({ id }) => text("group.id", String(id))),
    delay_ms: optional(opts.delay, delayMs) || undefined,
    priority: opts.priority || undefined,
    attempts: Math.max(1, opts.attempts ?? 0) + SPARE_DELIVERIES,
    // The worker names each pause. A stalled job has none.
    backoff_ms: 0,
    backoff_type: "fixed",
    ...uniqueness(label),
  };
}

/** The label of a job, unless another kind of producer has added it. */
export function labelOf(headers: wire.Header[] = []): Label | undefined {
  try {
    const label: Label = JSON.parse(headerValue(headers, LABEL) ?? "");
    return typeof label.opts.attempts === "number" ? label : undefined;
  } catch {
    return undefined;
  }
}

/** The id that a node knows. The prefix keeps it apart from a `jobId`. */
export function deduplicationKey(id: string): string {
  return `deduplication:${id}`;
}

function uniqueness({ id, opts }: Label): Pick<wire.NewJob, "id" | "unique_until" | "unique_ms"> {
  if (id !== undefined) return { id, unique_until: "removal" };
  if (!opts.deduplication) return {};
  const { ttl } = opts.deduplication;
  return { id: deduplicationKey(opts.deduplication.id), ...(ttl ? { unique_ms: ttl } : { unique_until: "end" }) };
}

function checkBackoff(backoff: number | BackoffOptions): BackoffOptions {
  if (typeof backoff === "number") return { type: "fixed", delay: backoff };
  checkKnown("backoff", backoff, ["type", "delay", "jitter"]);
  text("backoff.type", backoff.type);
  if (!((backoff.jitter ?? 0) >= 0 && (backoff.jitter ?? 0) <= 1)) throw new RangeError("jitter must be from 0 to 1");
  return backoff;
}

function checkPriority({ priority, delay, group }: JobsOptions): void {
  if (!priority) return;
  integer("priority", priority, 0, PRIORITY_MAX);
  if (delay && delay > 0) throw unsupported("a job with both priority and delay", "it would go first once it is due");
  if (group) throw unsupported("a job with both priority and group", "the order of a group outranks priorities");
}

function checkIds({ jobId, deduplication }: JobsOptions): void {
  if (jobId !== undefined) {
    if (/^-?\d+$/.test(String(jobId))) throw new Error("Custom Id cannot be integers");
    // BullMQ takes exactly two colons, which an ISO time has.
    if (![1, 3].includes(text("jobId", jobId).split(":").length)) throw new Error("Custom Id cannot contain :");
  }
  checkDeduplication({ jobId, deduplication });
}

export function checkDeduplication({ jobId, deduplication }: JobsOptions): void {
  if (deduplication === undefined) return;
  if (jobId !== undefined) throw unsupported("a job with both jobId and deduplication", "a job has one id");
  checkKnown("deduplication", deduplication, ["id", "ttl"]);
  text("deduplication.id", deduplication.id);
  optional(deduplication.ttl, (ttl) => integer("deduplication.ttl", ttl, 0));
}
