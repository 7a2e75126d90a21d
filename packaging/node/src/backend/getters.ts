// The operations that read jobs and workers.

import type { JobJson, JobState, JobType } from "bullmq";

import { finishedState } from "../store/finished.js";
import { jobOfStatus, stateOf } from "../store/job.js";
import { Listing, readAll } from "../store/listing.js";
import { endingOf } from "../store/notes.js";
import { Schedulers } from "../store/schedulers.js";
import { idOf, type Status } from "../store/store.js";
import { Handover } from "./handover.js";
import { jsonOf, missingJob, returnvalueOf, TOO_LONG } from "./json.js";
import { Missing } from "./missing.js";
import { workerNameOf } from "./options.js";

/** The results of `isFinished`. */
const ENDS = { missing: -1, open: 0, completed: 1, failed: 2 };

export abstract class Getters extends Missing {
  readonly #listed = new Handover<Status>();

  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const status = this.#listed.take(jobId) ?? (await this.find(jobId));
    return status && jsonOf(jobOfStatus(status));
  }

  async getState(jobId: string): Promise<JobState | "unknown"> {
    return stateOf(await this.find(jobId));
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    return (await this.getState(jobId)) === (state === "wait" ? "waiting" : state);
  }

  /** Does not fail if the queue closes meanwhile: `waitUntilFinished` may have got its event first, and catches nothing. */
  async isFinished(jobId: string, withResult = false): Promise<number | [number, string]> {
    const end = await this.#endOf(jobId).catch((error): [number, string] => {
      if (this.store.api.cluster.isClosed) return [0, ""];
      throw error;
    });
    return withResult ? end : end[0];
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.store.deduplicating(id);
  }

  /** With `dueBefore`, only the delayed jobs that are due before that time count. */
  getCounts(types: JobType[], dueBefore?: number): Promise<number[]> {
    const listing = new Listing(this.store);
    const count = async (type: JobType) => {
      if (type === "repeat") return (await new Schedulers(this.store).list()).length;
      if (type !== "delayed" || dueBefore === undefined) return listing.count(type);
      return (await listing.all(type)).filter(({ until }) => (until ?? 0) < dueBefore).length;
    };
    return Promise.all(types.map(count));
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    return new Listing(this.store).countPerPriority(priorities);
  }

  async getRanges(types: JobType[], start = 0, end = 1, asc = false): Promise<[string][]> {
    const listing = new Listing(this.store);
    const read = async (type: JobType) => readAll(await listing.range(type, start, end, asc));
    const ranges = await Promise.all(types.map(read));

    // BullMQ reverses the ranges that are lists in Redis. It leaves out `paused` when it counts to them.
    const isList = types
      .filter((type: string) => type !== "paused")
      .map((type) => ["wait", "waiting", "active"].includes(type));
    return ranges.map((statuses, index) => {
      const ids = statuses.map((status) => this.#list(status));
      return (asc && isList[index] ? ids.reverse() : ids) as [string];
    });
  }

  /** The workers that have made a request in the last 90 s, as the lines of Redis' `CLIENT LIST`. */
  async getClientList(): Promise<string[]> {
    const { http_workers = [] } = await new Listing(this.store).queue();
    const lines = http_workers.map(({ name: listedName, host, seen_at }, index) => {
      const name = workerNameOf(listedName ?? "")?.replace(/\s/g, "_");
      const idle = Math.max(0, Math.floor((Date.now() - seen_at) / 1000));
      return `id=${index + 1} addr=${host} name=${this.clientName(name && `:w:${name}`)} idle=${idle}`;
    });
    return [lines.join("\n")];
  }

  #list(status: Status): string {
    const id = idOf(status, status.record);
    this.#listed.put(id, status);
    return id;
  }

  /** A job that `removeOnComplete` or `removeOnFail` hides still has its end here. */
  async #endOf(jobId: string): Promise<[number, string]> {
    const status = await this.store.locate(jobId);
    if (!status || (stateOf(status) === "unknown" && !finishedState(status)))
      return [ENDS.missing, missingJob(jobId, "isFinished").message];

    const ending = endingOf(status);
    switch (finishedState(status)) {
      case "completed":
        return ending.isTooLong ? [ENDS.failed, TOO_LONG] : [ENDS.completed, returnvalueOf(ending)];
      case "failed":
        return [ENDS.failed, ending.failedReason ?? ""];
      case undefined:
        return [ENDS.open, ""];
    }
  }
}
