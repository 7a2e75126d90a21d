// The changes to many jobs of a queue at once.

import type { JobType } from "bullmq";

import type { Place } from "../wire.js";
import { type FinishedState, finishedState } from "./finished.js";
import { jobOfStatus } from "./job.js";
import { Listing, readAll } from "./listing.js";
import { labelOf } from "./options.js";
import { retry } from "./retry.js";
import { jobKey, Schedulers } from "./schedulers.js";
import { idOf, inBatches, type Status, type Store } from "./store.js";
import { unsupported } from "./unsupported.js";

const RETRIED_AT_A_TIME = 100;

export class Bulk {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
  async drain(delayed: boolean): Promise<void> {
    if (!(await this.#wouldDrainScheduled(delayed))) {
      await this.#store.api.call("POST", "/drain", JSON.stringify({ delayed }));
      return;
    }

    const listing = new Listing(this.#store);
    const jobs: Place[] = [];
    const isScheduled = this.#scheduledTest();
    for await (const job of listing.backlog("waiting")) {
      const status = job.record?.truncated ? await job.read() : job;
      if (status && !(await isScheduled(status))) jobs.push({ partition: job.partition, offset: job.offset });
    }
    const later = delayed ? await this.#unscheduled(await readAll(await listing.all("delayed"))) : [];
    await inBatches([...jobs, ...later], (job) => this.#store.cancel(job));
  }

  /** Removes up to `limit` jobs (0 for all) from `before` or earlier, and resolves with their ids. */
  async clean(type: JobType, before: number, limit: number): Promise<string[]> {
    if (type === "active") throw unsupported('clean of "active" jobs', "a job belongs to its worker");
    const store = this.#store;
    const listing = new Listing(store);
    const items = await listing.all(type);
    const isFinished = type === "completed" || type === "failed";
    const isOld = (status: Status) => jobOfStatus(status).timestamp <= before;
    const old = isFinished
      ? await readAll(items.filter(({ finishedOn = 0 }) => finishedOn <= before).slice(0, limit || undefined))
      : await this.#unscheduled((await readAll(items)).filter(isOld));

    // The jobs that a rule has dropped would be the latest again.
    const hasHidden = type === "completed" && old.length > 0;
    const dropped = hasHidden ? [...(await listing.finished()).dropped.completed.values()] : [];
    const hidden = await readAll(dropped.map((place) => ({ ...place, read: () => store.at(place) })));
    await store.removeAll(hidden);

    const chosen = old.slice(0, limit || undefined);
    const removed = await (isFinished ? store.removeAll(chosen) : inBatches(chosen, (status) => store.cancel(status)));
    return chosen.filter((_, index) => removed[index]).map((status) => idOf(status, status.record));
  }

  /** Deletes the queue. Resolves with false if a job is active, unless `force`. */
  async obliterate(force: boolean): Promise<boolean> {
    const { topic, shareGroup } = this.#store.api;
    if (shareGroup) {
      const remedy = `\`ottla queue delete ${topic} --group ${shareGroup}\` spares what other queues use`;
      throw unsupported("obliterate with a shareGroup", `the queue is only paused; ${remedy}`);
    }
    const queue = await new Listing(this.#store).queue();
    if (queue.active > 0 && !force) return false;
    await this.#store.delete(queue);
    return true;
  }

  /** Retries the jobs that have reached `state` until `timestamp`. */
  async retry(state: FinishedState, timestamp: number): Promise<void> {
    const items = (await new Listing(this.#store).all(state)).filter(({ finishedOn = 0 }) => finishedOn <= timestamp);
    for (let start = 0; start < items.length; start += RETRIED_AT_A_TIME) {
      const jobs = await readAll(items.slice(start, start + RETRIED_AT_A_TIME));
      await retry(
        this.#store,
        jobs.filter((job) => finishedState(job) === state),
      );
    }
  }

  async promote(): Promise<void> {
    await inBatches(await new Listing(this.#store).all("delayed"), (job) => this.#store.promote(job));
  }

  /** A node's drain spares no job. */
  async #wouldDrainScheduled(delayed: boolean): Promise<boolean> {
    const schedulers = await new Schedulers(this.#store).list();
    const latest = await inBatches(schedulers, ({ key }) => this.#store.search(jobKey(key)));
    return latest.some((job) => job?.state === "waiting" || (delayed && job?.state === "delayed"));
  }

  async #unscheduled(jobs: Status[]): Promise<Status[]> {
    const scheduled = await Promise.all(jobs.map(this.#scheduledTest()));
    return jobs.filter((_, index) => !scheduled[index]);
  }

  /** Returns a test for the next job of an existing scheduler. It reads the schedulers at most once. */
  #scheduledTest(): (job: Status) => Promise<boolean> {
    let keys: Promise<Set<string>> | undefined;
    return async ({ record, attempts }) => {
      const { repeat, past } = labelOf(record?.headers) ?? {};
      if (!repeat || past || attempts) return false;
      keys ??= new Schedulers(this.#store).list().then((all) => new Set(all.map(({ key }) => key)));
      return (await keys).has(repeat.key);
    };
  }
}
