// The operations that add, move and remove jobs which no worker holds.

import type { JobJson, JobType, RetryOptions } from "bullmq";

import { Bulk } from "../store/bulk.js";
import { type FinishedState, finishedState } from "../store/finished.js";
import { stateOf } from "../store/job.js";
import { retry } from "../store/retry.js";
import { notInState } from "./json.js";
import { encodeJob } from "./options.js";
import { Scheduling } from "./schedulers.js";

/** The cursor with which an operation says that it is complete. */
const DONE = 0;

export abstract class Jobs extends Scheduling {
  readonly #bulk = new Bulk(this.store);

  async addJob(job: JobJson, jobId: string): Promise<string> {
    const [id] = await this.store.add([encodeJob(job, jobId, this.owner.backendOptions)]);
    return id as string;
  }

  /** If it rejects, some may have been added. */
  async addJobs(entries: { job: JobJson; jobId: string }[], onAdded?: (index: number, id: string) => void) {
    const ids = await this.store.add(entries.map(({ job, jobId }) => encodeJob(job, jobId, this.owner.backendOptions)));
    for (const [index, id] of ids.entries()) onAdded?.(index, id);
    return ids;
  }

  async promote(jobId: string): Promise<void> {
    const status = await this.existing(jobId, "promote");
    if (stateOf(status) !== "delayed" || !(await this.store.promote(status)))
      throw notInState(jobId, "delayed", "promote");
  }

  async retryFinishedJob(
    { id = "" }: { id?: string },
    state: FinishedState,
    options: RetryOptions = {},
  ): Promise<void> {
    const status = await this.existing(id, "reprocessJob");
    if (finishedState(status) !== state) throw notInState(id, state, "reprocessJob");
    await retry(this.store, [status], options);
  }

  /** Resolves with 0 if the job is active. */
  async remove(jobId: string): Promise<number> {
    const status = await this.find(jobId);
    return Number(!status || (await this.store.remove(status)));
  }

  async retryFinishedJobs(state: FinishedState = "failed", _count?: number, timestamp = Date.now()): Promise<number> {
    await this.#bulk.retry(state, timestamp);
    return DONE;
  }

  async promoteJobs(): Promise<number> {
    await this.#bulk.promote();
    return DONE;
  }

  drain(delayed: boolean): Promise<void> {
    return this.#bulk.drain(delayed);
  }

  cleanJobsByState(state: string, timestamp: number, limit = 0): Promise<string[]> {
    return this.#bulk.clean(state as JobType, timestamp, limit);
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    if (!(await this.#bulk.obliterate(force))) throw new Error("Cannot obliterate queue with active jobs");
    return DONE;
  }
}
