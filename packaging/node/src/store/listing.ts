// Lists and counts the jobs of a queue by BullMQ's states.

import type { JobState, JobType } from "bullmq";

import { integer } from "../check.js";
import { pauseMs } from "../cluster.js";
import { rejection } from "../errors.js";
import { checkAvailable, pages, whole } from "../lists.js";
import type * as wire from "../wire.js";
import { Finished } from "./finished.js";
import { priorityOf, stateOf } from "./job.js";
import { endingOf } from "./notes.js";
import { inBatches, type Status, type Store } from "./store.js";
import { unsupported } from "./unsupported.js";

const STATES: string[] = ["active", "completed", "delayed", "failed", "prioritized", "waiting", "waiting-children"];

/** The open jobs that a node lists. */
const OPEN_MAX = 1000;

/** The tries to describe a queue whose leader is unavailable. They outlast a failover. */
const DESCRIPTIONS_MAX = 15;

/** The seconds for which a look at the failed jobs waits for a dead letter. */
const DYING_WAIT = 1;

/** A job in a list, which may yet have to be read. */
export interface Item extends wire.Place {
  /** The time by which `clean` judges a finished job. */
  finishedOn?: number;
  /** The end of a delay. */
  until?: number | null;
  read(): Promise<Status | undefined>;
}

/** One look at a queue. It reads each source at most once. */
export class Listing {
  readonly #store: Store;
  #queue: Promise<wire.Queue> | undefined;
  #finished: Promise<Finished> | undefined;
  #priorities: Promise<number[]> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  queue(): Promise<wire.Queue> {
    this.#queue ??= this.#describe();
    return this.#queue;
  }

  async settings(): Promise<NonNullable<wire.Queue["settings"]>> {
    const { settings } = await this.queue();
    if (!settings) throw rejection(403, "reading a queue's limits needs the ACL DESCRIBE_CONFIGS on the group");
    return settings;
  }

  async isPaused(): Promise<boolean> {
    const { paused } = await this.queue();
    if (paused === null) throw rejection(403, "isPaused needs the ACL DESCRIBE_CONFIGS on the group");
    return paused;
  }

  finished(): Promise<Finished> {
    this.#finished ??= new Finished(this.#store.api).update();
    return this.#finished;
  }

  async count(type: JobType): Promise<number> {
    const state = checked(type);
    if (state === "completed") return (await this.all(state)).length;
    if (state === "failed") return this.#countFailed();
    const { active, delayed, retrying, waiting, prioritized } = await this.queue();
    if (state === "active") return active;
    if (state === "delayed") return delayed + retrying;
    if (state !== "waiting" && state !== "prioritized") return 0;
    return state === "waiting" ? Math.max(0, waiting - prioritized) : prioritized;
  }

  async countPerPriority(priorities: number[]): Promise<number[]> {
    const [all, without] = await Promise.all([this.priorities(), this.count("waiting")]);
    return priorities.map((priority) => (priority === 0 ? without : all.filter((it) => it === priority).length));
  }

  /** The priority of each waiting job that has one. */
  priorities(): Promise<number[]> {
    this.#priorities ??= this.#readPriorities();
    return this.#priorities;
  }

  /** The jobs of a `type`, from the oldest, or from the one that goes first. */
  async all(type: JobType): Promise<Item[]> {
    return this.range(type, 0, -1, true);
  }

  /** The items from the index `start` to `end`, which is included. Negative ones count from the last. */
  async range(type: JobType, start: number, end: number, isAscending: boolean): Promise<Item[]> {
    integer("start", start, -Number.MAX_SAFE_INTEGER);
    integer("end", end, -Number.MAX_SAFE_INTEGER);
    const state = checked(type);
    const isReversed = isAscending === (state === "failed");
    const items: Item[] = [];
    for await (const item of this.#items(state)) {
      if (items.push(item) > end && end >= 0 && start >= 0 && !isReversed) break;
    }
    return (isReversed ? items.reverse() : items).slice(start, end === -1 ? undefined : end + 1);
  }

  /** The waiting jobs, with and without a priority. */
  async *backlog(state: "waiting" | "delayed"): AsyncGenerator<wire.Job & Item> {
    const { api } = this.#store;
    for await (const { items } of pages<wire.Page<wire.Job>>(api, "/jobs", { state, limit: 1000 })) {
      for (const job of items) {
        // A list has no notes, and shortens large records.
        const isWhole = !job.attempts && !job.record?.truncated;
        yield { ...job, read: async () => (isWhole ? job : this.#store.at(job)) };
      }
    }
  }

  /** From the oldest, but for the failed ones. */
  async *#items(state: JobState | "paused"): AsyncGenerator<Item> {
    if (state === "failed") yield* this.#failed();
    if (state === "active") yield* await this.#open("active");
    if (state === "completed") yield* [...(await this.finished()).kept.completed.values()].map((it) => this.#item(it));
    if (state === "delayed") yield* await this.#delayed();
    if (state === "prioritized" && (await this.queue()).prioritized !== 0) {
      const jobs = await this.#prioritized();
      yield* jobs.sort((one, other) => priorityOf(one) - priorityOf(other));
    }
    if (state === "waiting") {
      for await (const job of this.backlog("waiting")) if ((await this.#priorityOf(job)) === 0) yield job;
    }
  }

  async #describe(): Promise<wire.Queue> {
    const { api } = this.#store;
    for (let tries = 1; ; tries++) {
      const queue = await api.call<wire.Queue>("GET", "");
      if (tries === DESCRIPTIONS_MAX) checkAvailable(queue.unavailable_partitions);
      if (!queue.unavailable_partitions?.length) return queue;
      await api.cluster.pause(pauseMs(tries));
    }
  }

  async #countFailed(): Promise<number> {
    let queue = await this.queue();
    // A node counts the dead jobs of all topics of a group.
    if (queue.dead === null || this.#store.api.shareGroup) return (await this.all("failed")).length;
    if (queue.dying > 0) queue = await this.#dying().then(() => this.#describe());
    return (queue.dead ?? 0) + queue.dying;
  }

  /** The jobs whose letters are not written soon. `removeOnFail` removes other jobs only after that. */
  async #dying(): Promise<wire.Job[]> {
    const read = async () => {
      const { items } = await this.#store.api.call<wire.Page<wire.Job>>("GET", "/open");
      return items.filter(({ state }) => state === "dying");
    };
    const last = (await this.queue()).dying > 0 ? (await read()).at(-1) : undefined;
    if (!last) return [];
    await this.#store.at(last, DYING_WAIT);
    return read();
  }

  async *#failed(): AsyncGenerator<Item> {
    const dying = (await this.#dying()).reverse();
    yield* dying.map((job) => this.#item({ ...job, finishedOn: Date.now() }));
    for await (const dead of this.#store.letters()) {
      const { finishedOn, keep } = endingOf(dead);
      // An untracked letter may be of a job that `removeOnFail` has only hidden.
      if (keep?.count !== 0 && !dying.some(({ id }) => id === dead.id)) yield this.#itemOfLetter(dead, finishedOn);
    }
  }

  #itemOfLetter(dead: Status, finishedOn: number | undefined): Item {
    const read = async (): Promise<Status> => {
      const status = await this.#store.at(dead);
      return { ...dead, progress: status?.progress, record: status?.record ?? dead.record };
    };
    return { partition: dead.partition, offset: dead.offset, finishedOn: finishedOn || dead.diedOn, read };
  }

  async #delayed(): Promise<Item[]> {
    const jobs = new Map<string, Item>();
    const add = (job: Item) => jobs.set(`${job.partition}:${job.offset}`, job);
    for await (const job of this.backlog("delayed")) add(job);
    for (const job of await this.#open("retrying")) add(job);
    return [...jobs.values()].sort((one, other) => (one.until ?? 0) - (other.until ?? 0));
  }

  async #open(state: "active" | "retrying"): Promise<Item[]> {
    const count = (await this.queue())[state];
    if (count === 0) return [];
    const { items } = await this.#store.api.call<wire.Page<wire.Job>>("GET", "/open");
    const jobs = items.filter((job) => job.state === state);
    if (items.length >= OPEN_MAX && jobs.length < count) {
      throw unsupported(`a list of ${count} ${state} jobs`, `a node lists the first ${OPEN_MAX} that have begun`);
    }
    return jobs.map((job) => ({ ...job, ...this.#item(job) }));
  }

  async #prioritized(): Promise<(wire.Job & Item)[]> {
    const jobs = [];
    for await (const job of this.backlog("waiting")) if ((await this.#priorityOf(job)) > 0) jobs.push(job);
    return jobs;
  }

  async #readPriorities(): Promise<number[]> {
    const priorities: number[] = [];
    if ((await this.queue()).prioritized === 0) return priorities;
    for await (const job of this.backlog("waiting")) {
      const priority = await this.#priorityOf(job);
      if (priority > 0) priorities.push(priority);
    }
    return priorities;
  }

  /** A record that a page has shortened may have lost its headers. */
  async #priorityOf(job: wire.Job): Promise<number> {
    if (job.record?.truncated) job.record = await whole(this.#store.api, this.#store.api.topic, job.record);
    return priorityOf(job);
  }

  #item(place: wire.Place & { finishedOn?: number }): Item {
    const { partition, offset, finishedOn } = place;
    return { partition, offset, finishedOn, read: () => this.#store.at(place) };
  }
}

/** Reads `items`, and leaves out those that are gone by now. */
export async function readAll(items: Item[]): Promise<Status[]> {
  const statuses = await inBatches(items, (item) => item.read());
  return statuses.filter((status): status is Status => stateOf(status) !== "unknown");
}

/** The jobs of a paused queue are waiting, so none is `paused`. */
function checked(type: JobType | "paused"): JobState | "paused" {
  if (type === "wait") return "waiting";
  if (type === "paused" || STATES.includes(type)) return type as JobState | "paused";
  throw unsupported(`the job type "${type}"`, `the types are ${STATES.join(", ")}`);
}
