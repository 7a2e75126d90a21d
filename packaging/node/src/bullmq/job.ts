// `Job`: one job as it was when it was added, fetched or delivered.

import { parseOrKeep, type Untyped } from "../job.js";
import { decodeHeaders, headerValue } from "../job-options.js";
import type * as wire from "../wire.js";
import { applyChanges } from "./changes.js";
import { type FinishedState, finishedState } from "./finished.js";
import { type Ending, endingOf, type Interim, interimOf, setReturnvalue } from "./notes.js";
import { type JobsOptions, type Label, labelOf } from "./options.js";
import type { QueueEvents } from "./queue-events.js";
import { pastAfterRetry, type Resets, retry } from "./retry.js";
import { idOf, type Status, type Store } from "./store.js";
import { checkKnown, JOB_MEMBERS, JOB_STATICS, refuse, unsupported, warnOfLogs } from "./unsupported.js";

export type JobState = "waiting" | "prioritized" | "delayed" | "active" | "completed" | "failed" | "waiting-children";
export type JobProgress = string | boolean | number | object;

/** The seconds that one request waits for the end of a job. */
const WAIT_MAX = 15;

/** The delivery of a job, as its processor can change it. */
export interface Delivery {
  updateProgress(progress: unknown): Promise<void>;
  updateData(data: unknown): Promise<void>;
  putOff(until: number): void;
}

/** The jobs whose processors are running. */
export const deliveries = new WeakMap<Job<Untyped, Untyped, Untyped>, Delivery>();

export class Job<Data = Untyped, Result = Untyped, Name extends string = string> {
  id: string;
  name: Name;
  data: Data;
  opts: JobsOptions;
  timestamp: number;
  delay: number;
  priority: number;
  progress: JobProgress;
  /** The attempts that have ended: 0 during the first. */
  attemptsMade = 0;
  attemptsStarted = 0;
  stalledCounter = 0;
  /** Throws if the result was too long to be stored. */
  returnvalue = null as Result;
  declare failedReason: string;
  stacktrace: string[] = [];
  processedOn?: number;
  processedBy?: string;
  finishedOn?: number;
  deduplicationId?: string;
  /** The id of the scheduler that has added it. */
  repeatJobKey?: string;
  token?: string;
  readonly #store: Store;
  /** Present if the job is from the list of failed ones, which may have it when its queue has forgotten it. */
  readonly #dead: Status | undefined;

  /** Jobs come from a `Queue` or a `Worker`. */
  constructor(store: Store, id: string, content: { name: Name; data: Data; label: Label }, dead?: Status) {
    if (!content?.label) throw unsupported("new Job", "use `queue.add`");
    const { opts, timestamp = 0, repeat, progress } = content.label;
    this.#store = store;
    this.#dead = dead;
    this.id = id;
    this.name = content.name;
    this.data = content.data;
    this.opts = opts;
    this.timestamp = timestamp;
    this.delay = opts.delay ?? 0;
    this.progress = (progress ?? 0) as JobProgress;
    this.priority = opts.priority ?? 0;
    this.deduplicationId = opts.deduplication?.id;
    this.repeatJobKey = repeat?.key;
  }

  get queueName(): string {
    return this.#store.name;
  }

  get prefix(): string {
    return this.#store.prefix;
  }

  get queueQualifiedName(): string {
    return `${this.prefix}:${this.queueName}`;
  }

  /** A result that was too long to be stored leaves `returnvalueTooLong`, so that one job does not fail a whole list. */
  toJSON(): Record<string, unknown> {
    const fields = { ...(this as object) };
    return "returnvalue" in fields ? fields : { ...fields, returnvalueTooLong: true };
  }

  async getState(): Promise<JobState | "unknown"> {
    return stateOf(await this.#find());
  }

  async isCompleted(): Promise<boolean> {
    return (await this.getState()) === "completed";
  }

  async isFailed(): Promise<boolean> {
    return (await this.getState()) === "failed";
  }

  async isDelayed(): Promise<boolean> {
    return (await this.getState()) === "delayed";
  }

  async isActive(): Promise<boolean> {
    return (await this.getState()) === "active";
  }

  async isWaiting(): Promise<boolean> {
    return (await this.getState()) === "waiting";
  }

  async isWaitingChildren(): Promise<boolean> {
    return false;
  }

  /** Only for the job's processor. Resolves once the progress is stored. */
  async updateProgress(progress: JobProgress): Promise<void> {
    const delivery = this.#delivery("updateProgress");
    this.progress = progress;
    await delivery.updateProgress(progress);
  }

  /** Jobs have no logs, so this only warns. */
  async log(_line: string): Promise<number> {
    warnOfLogs();
    return 0;
  }

  /** Only for the job's processor. Its later attempts get the new data. */
  async updateData(data: Data): Promise<void> {
    await this.#delivery("updateData").updateData(data);
    this.data = data;
  }

  /** Only for the job's processor, which then throws a `DelayedError`. The job moves when the processor ends. */
  async moveToDelayed(timestamp: number, _token?: string): Promise<void> {
    this.#delivery("moveToDelayed").putOff(timestamp);
  }

  /** The same without a delay, and with a `WaitingError`. */
  async moveToWait(_token?: string): Promise<number> {
    this.#delivery("moveToWait").putOff(0);
    return 0;
  }

  async promote(): Promise<void> {
    const status = await this.#existing("promote");
    if (stateOf(status) !== "delayed" || !(await this.#store.promote(status))) throw this.#notIn("delayed", "promote");
    this.delay = 0;
  }

  /** Rejects if the job is active. */
  async remove(): Promise<void> {
    const status = await this.#find();
    if (status && !(await this.#store.remove(status))) {
      throw new Error(`Job ${this.id} could not be removed because it is locked by another worker`);
    }
  }

  /** Makes a finished job wait again. Its attempts count on, unless they are reset. */
  async retry(state: FinishedState = "failed", options: Resets = {}): Promise<void> {
    checkKnown("retry", options, ["resetAttemptsMade", "resetAttemptsStarted"]);
    const status = await this.#existing("retry");
    if (finishedState(status) !== state) throw this.#notIn(state, "reprocessJob");
    await retry(this.#store, [status], options);
    const past = pastAfterRetry(status, options);
    const { attemptsMade, attemptsStarted } = past;
    Object.assign(this, { attemptsMade, attemptsStarted, failedReason: null, finishedOn: null, processedOn: null });
    setReturnvalue(this, this.id, past);
  }

  /** Resolves with the job's result, or rejects with its reason, or after `ttl` milliseconds. */
  async waitUntilFinished(queueEvents: QueueEvents, ttl?: number): Promise<Result> {
    const deadline = performance.now() + (ttl || Infinity);
    for (let status = await this.#store.locate(this.id); ;) {
      if (status?.state === "cancelled") status = await this.#store.locate(this.id);
      const state = status && finishedState(status);
      if (status && state === "failed") throw new Error(endingOf(status).failedReason);
      if (status && state === "completed") return jobOfStatus(this.#store, status).returnvalue;
      if (!status || stateOf(status) === "unknown") throw this.#missing("waitUntilFinished");
      if (queueEvents.closing) throw new Error("Queue is closing");
      const left = Math.ceil(deadline - performance.now());
      if (left <= 0) {
        const late = `no finish notification arrived after ${ttl}ms (id=${this.id})`;
        throw new Error(`Job wait ${this.name} timed out before finishing, ${late}`);
      }
      status = await this.#store.at(status, Math.min(left / 1000, WAIT_MAX));
    }
  }

  async #find(): Promise<Status | undefined> {
    if (!this.#dead) return this.#store.find(this.id);
    const { state = "finished" } = (await this.#store.at(this.#dead)) ?? {};
    return state === "dead" || state === "finished" ? this.#dead : this.#store.find(this.id);
  }

  async #existing(method: string): Promise<Status> {
    const status = await this.#find();
    if (!status) throw this.#missing(method);
    return status;
  }

  #delivery(method: string): Delivery {
    const delivery = deliveries.get(this);
    if (!delivery) throw unsupported(`${method} outside the job's processor`, "only the holder of a job changes it");
    return delivery;
  }

  #missing(method: string): Error {
    return new Error(`Missing key for job ${this.id}. ${method}`);
  }

  #notIn(state: string, method: string): Error {
    return new Error(`Job ${this.id} is not in the ${state} state. ${method}`);
  }
}

refuse(Job.prototype, "Job", JOB_MEMBERS);
refuse(Job, "Job", JOB_STATICS);

export function stateOf(status: Status | undefined): JobState | "unknown" {
  switch (status?.state) {
    case "waiting":
      return priorityOf(status) > 0 ? "prioritized" : "waiting";
    case "delayed":
    case "retrying":
      return "delayed";
    case "active":
      return "active";
    case "cancelled":
      return "unknown";
    default:
      return (status && finishedState(status)) ?? "unknown";
  }
}

export function priorityOf({ record }: Pick<Status, "record">): number {
  return Number(headerValue(record?.headers ?? [], "ottla-priority") ?? 0);
}

/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
export function jobOfRecord(store: Store, place: wire.Place, record: wire.Record | null, dead?: Status): Job {
  const headers = record?.headers ?? [];
  const label = labelOf(headers) ?? foreignLabel(record);
  label.timestamp ??= record?.timestamp;
  const content = {
    name: headerValue(headers, "name") ?? headerValue(headers, "ottla-schedule") ?? "",
    data: dataOf(record),
    label,
  };
  return new Job(store, label.id ?? idOf(place, record), content, dead);
}

/** The options of another kind of producer's job. */
function foreignLabel(record: wire.Record | null): Label {
  const { attempts = 0, backoff, delay } = decodeHeaders(record?.headers ?? []).opts;
  return { opts: { attempts, backoff, delay, priority: priorityOf({ record }) } };
}

export function dataOf(record: wire.Record | null): unknown {
  return record?.value_base64 ? Buffer.from(record.value_base64, "base64") : parseOrKeep(record?.value);
}

export function jobOfStatus(store: Store, status: Status): Job {
  const job = jobOfRecord(store, status, status.record, status.diedOn === undefined ? undefined : status);
  const [past, interim] = [pastOf(status), interimOf(status)];
  restore(job, past, interim);
  const latest = (interim.attemptsStarted ?? 0) > past.attemptsStarted ? interim : past;
  if (stateOf(status) === "delayed") job.delay = latest.delay ?? job.delay;
  job.finishedOn ??= status.diedOn;
  if (status.state === "active") job.attemptsStarted = Math.max(job.attemptsStarted, job.attemptsMade + 1);
  return job;
}

/** Gives `job` what its workers have stored. */
export function restore(job: Job, ending: Ending, interim: Partial<Interim>): void {
  const { attemptsMade, stalledCounter, failedReason, stacktrace = [], processedOn, processedBy, finishedOn } = ending;
  Object.assign(job, { attemptsMade, stalledCounter, failedReason, stacktrace, processedOn, processedBy, finishedOn });
  job.attemptsStarted = Math.max(ending.attemptsStarted, interim.attemptsStarted ?? 0);
  job.progress = (interim.progress ?? job.progress) as JobProgress;
  if (interim.changes) job.data = applyChanges(job.data, interim.changes);
  if (job.attemptsStarted > 0) job.delay = 0;
  setReturnvalue(job, job.id, ending);
}

/** The latest ending of a job, which may be that of the record which it replaces. */
function pastOf(status: Status): Ending {
  const past = labelOf(status.record?.headers)?.past;
  return past && !status.reason && !status.result && !finishedState(status) ? past : endingOf(status);
}
