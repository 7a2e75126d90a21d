// BullMQ's options of workers and jobs, as far as the backend has to act on them.

import { randomBytes } from "node:crypto";
import { hostname } from "node:os";

import type { JobJson, JobsOptions, WorkerOptions } from "bullmq";
import { checkOptions, integer, optional, text } from "../check.js";
import type { BackendOptions, SetUp } from "../queue-api.js";
import { encodeLimiter, nameWithLimiter } from "../store/limiter.js";
import * as stored from "../store/options.js";
import { FLOWS, REPLACE, unsupported, warnOfMetrics } from "../store/unsupported.js";
import { warnOnce } from "../warn.js";
import type * as wire from "../wire.js";

const LOCK_MS_MIN = 15_000;
const LOCK_MS_MAX = 3_600_000;

/** BullMQ fills it in, so it does not show that the application wants to change the queue's lock. */
const DEFAULT_LOCK_MS = 30_000;

export interface WorkerSettings {
  name: string | undefined;
  /** The name under which the queue lists the worker. */
  listedName: string;
  concurrency: number;
  lockDuration: number;
  maxStalledCount: number;
  removeOnComplete: stored.KeepJobs | undefined;
  removeOnFail: stored.KeepJobs | undefined;
  setUp: SetUp;
}

export function workerSettings(options: Partial<WorkerOptions>): WorkerSettings {
  const { name, limiter, concurrency = 1, lockDuration = DEFAULT_LOCK_MS, maxStalledCount = 1 } = options;
  if (options.metrics) warnOfMetrics();
  if (maxStalledCount > stored.STALLS_MAX) {
    warnOnce("OTTLA_STALLS", `whatever maxStalledCount says, a job can fail after ${stored.STALLS_MAX} stalls`);
  }

  const rate = limiter ? encodeLimiter(limiter) : undefined;
  // Workers of the same name would be listed as one.
  const uniqueName = name ? `${name}#${randomHex(4)}` : `${hostname()}-${process.pid}-${randomHex(2)}`;
  return {
    name,
    listedName: nameWithLimiter(uniqueName, rate),
    concurrency: Math.ceil(concurrency),
    lockDuration,
    maxStalledCount,
    removeOnComplete: stored.keepOf(options.removeOnComplete),
    removeOnFail: stored.keepOf(options.removeOnFail),
    setUp: { rate, lock_ms: lockOf(lockDuration) },
  };
}

/** The option `name` of a listed worker, if it has one. */
export function workerNameOf(listedName: string): string | undefined {
  return /^(.+)#[\da-f]{8}(?: |$)/.exec(listedName)?.[1];
}

export function encodeJob(json: JobJson, jobId: string | undefined, queue: BackendOptions): wire.NewJob {
  if ("repeat" in json.opts && json.opts.repeat)
    throw unsupported('the job option "repeat"', "use `upsertJobScheduler`");
  const opts = checkJobOptions(json.opts, queue);
  const label = { opts, timestamp: json.timestamp, id: jobId || undefined };
  const job = stored.encodeJob(json.name ?? "", JSON.parse(json.data ?? "{}"), label);

  // A delay counts from the job's own timestamp.
  if (job.delay_ms && opts.timestamp)
    return { ...job, delay_ms: undefined, at: Math.ceil(opts.timestamp + job.delay_ms) };
  return job;
}

/** Throws for the options that would change what becomes of a job. The others are stored, as BullMQ does on Redis. */
export function checkJobOptions(options: JobsOptions, { orderByKey }: BackendOptions): JobsOptions {
  if (options.parent) throw unsupported('the job option "parent"', FLOWS);
  if (options.lifo) throw unsupported('the job option "lifo"', "jobs are delivered from the oldest");

  const opts: JobsOptions = { attempts: 0, ...without(options, [undefined, null]) };
  integer("attempts", opts.attempts, 0, stored.ATTEMPTS_MAX);
  integer("priority", opts.priority ?? 0, 0, stored.PRIORITY_MAX);
  if (opts.priority && orderByKey) throw unsupported("priority with orderByKey", "an ordered queue ignores priorities");
  // BullMQ Pro has limits and priorities within a group.
  optional(opts.group, (group) => checkOptions("group", group, ["id"]));
  checkDeduplication(opts);
  return opts;
}

function checkDeduplication({ jobId, deduplication }: JobsOptions): void {
  if (!deduplication) return;
  if (jobId) throw unsupported("a job with both jobId and deduplication", "a job has one id");
  const { id, ttl, ...modes } = without(deduplication, [undefined, null, false]);
  const [mode] = Object.keys(modes);
  if (mode) throw unsupported(`the deduplication option "${mode}"`, REPLACE);
  text("deduplication.id", id);
  integer("deduplication.ttl", ttl ?? 0, 0);
}

/** The lock is renewed while a job runs, so one of another length only changes how soon a crash is noticed. */
function lockOf(duration: number): number | undefined {
  if (duration >= LOCK_MS_MIN)
    return duration === DEFAULT_LOCK_MS ? undefined : Math.min(Math.ceil(duration), LOCK_MS_MAX);
  warnOnce(
    "OTTLA_LOCK",
    `a lockDuration below ${LOCK_MS_MIN} ms has no effect: a job stalls when the queue's lock ends`,
  );
  return undefined;
}

function randomHex(bytes: number): string {
  return randomBytes(bytes).toString("hex");
}

function without<Options extends object>(options: Options, values: unknown[]): Options {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => !values.includes(value))) as Options;
}
