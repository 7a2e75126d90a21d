// Lets BullMQ's worker pull jobs from an `Exchange`, which batches the requests and outlasts failovers.
//
// BullMQ asks for one job at a time, and a take costs a write to disk. So a take asks for all free slots, and the jobs
// that BullMQ does not fetch at once are given back.

import { hasStatus, toError } from "../errors.js";
import { Exchange, GIVEN_BACK, type Outcome } from "../exchange.js";
import { HeldJob } from "../store/held-job.js";
import type { Store } from "../store/store.js";
import { Taker } from "../take.js";
import type * as wire from "../wire.js";
import { Lease } from "./lease.js";
import type { Local } from "./local.js";
import type { WorkerSettings } from "./options.js";

/** The time after which a job that BullMQ has not fetched is given back. */
const UNFETCHED_MS = 100;

const CHECK_MS_MAX = 60_000;
const SET_UP_PAUSE_MS = 1000;

/** `unknown` follows a failure, or a take whose jobs others have fetched. */
export type Supply = "some" | "none" | "unknown" | "interrupted";

/** A call of BullMQ that waits for the end of a take. */
interface Demand {
  /** Present if it waits for a job until this time, by `performance.now()`. */
  until?: number;
  /** True once a take has begun that would find a job which was there at the call. */
  isAsked: boolean;
  resolve(supply: Supply): void;
}

export class Intake {
  readonly #store: Store;
  readonly #local: Local;
  readonly #settings: WorkerSettings;
  readonly #report: (error: Error) => void;
  readonly #exchange: Exchange;
  readonly #leases = new Set<Lease>();
  readonly #unfetched: Lease[] = [];
  readonly #demands = new Set<Demand>();
  readonly #checker: NodeJS.Timeout;
  /** BullMQ does not tell a backend of a new `concurrency`, so this follows what it fetches. */
  #concurrency: number;
  #phase: "new" | "starting" | "running" | "closed" = "new";
  #isPolling = false;
  #giveBackTimer: NodeJS.Timeout | undefined;

  constructor(store: Store, local: Local, settings: WorkerSettings, report: (error: Error) => void) {
    this.#store = store;
    this.#local = local;
    this.#settings = settings;
    this.#report = report;
    this.#concurrency = settings.concurrency;
    this.#checker = setInterval(() => this.#checkLeases(), Math.min(settings.lockDuration / 2, CHECK_MS_MAX)).unref();
    this.#exchange = new Exchange(new Taker(store.api, settings.listedName), {
      slots: () => this.#slots(),
      run: (taken) => this.#run(taken),
      onTaking: (mayWait) => this.#onTaking(mayWait),
      onTaken: (count) => this.#onTaken(count),
      onError: (error) => this.#onError(error),
    });
  }

  /** Resolves once a job can be fetched or a take has ended. With `waitMs`, an empty take ends it only after that time. */
  demand(waitMs?: number): Promise<Supply> {
    if (this.#phase === "closed") return Promise.resolve("interrupted");
    if (this.#unfetched.length > 0) return Promise.resolve("some");
    if (waitMs === undefined && (this.#isPolling || this.#isIsolating())) return Promise.resolve("none");

    if (this.#phase === "new") void this.#start();
    this.#exchange.wake();
    const until = waitMs === undefined ? undefined : performance.now() + waitMs;
    return new Promise((resolve) => this.#demands.add({ until, isAsked: false, resolve }));
  }

  /** Hands the next job that was taken to the holder of `token`. */
  async fetch(token: string): Promise<Lease | undefined> {
    for (let lease = this.#unfetched.shift(); lease; lease = this.#unfetched.shift()) {
      lease.token = token;
      if ((await lease.begun) && lease.extend(this.#settings.lockDuration)) return lease;
      lease.abandon();
    }
    return undefined;
  }

  /** The processor with this token has ended. */
  settle(token: string): void {
    for (const lease of this.#leases) if (lease.token === token) void lease.settle();
  }

  /** Ends all demands, and hangs up on a waiting take. */
  interrupt(): void {
    for (const demand of this.#demands) this.#answer(demand, "interrupted");
    this.#exchange.wake();
  }

  /** Waits for the verdicts that are on their way, unless `force`. Jobs without one are left to their locks. */
  async close(force: boolean): Promise<void> {
    this.#phase = "closed";
    clearInterval(this.#checker);
    this.interrupt();
    this.#giveBack();
    for (const lease of this.#leases) {
      if (lease.isOpen) lease.abandon();
      else void lease.settle();
    }

    if (force) this.#exchange.stop();
    await this.#exchange.idle();
  }

  async #start(): Promise<void> {
    this.#phase = "starting";
    while (this.#phase === "starting") {
      try {
        await this.#store.api.ready();
        if (this.#phase === "starting") this.#phase = "running";
        this.#exchange.wake();
      } catch (error) {
        this.#report(toError(error));
        await this.#store.api.cluster.pause(SET_UP_PAUSE_MS);
      }
    }
  }

  #slots(): number {
    const held = this.#leases.size;
    if (this.#phase !== "running" || this.#demands.size === 0) return held;
    return Math.max(this.#concurrency, held + this.#demands.size);
  }

  #run(taken: wire.TakenJob): Promise<Outcome | undefined> {
    if (this.#phase === "closed") return Promise.resolve(GIVEN_BACK);
    const { topic } = this.#store.api;
    return new Promise((resolve) => {
      const lease: Lease = new Lease(new HeldJob(this.#store, taken, this.#report), this.#settings.name, {
        holds: (job) => this.#exchange.holds(job),
        report: this.#report,
        onEnd: (outcome) => {
          this.#leases.delete(lease);
          this.#local.remove(topic, lease);
          resolve(outcome);
        },
      });
      this.#leases.add(lease);
      this.#local.add(topic, lease);
      this.#unfetched.push(lease);
    });
  }

  #onTaking(mayWait: boolean): number {
    let until = Infinity;
    for (const demand of this.#demands) {
      demand.isAsked = true;
      until = Math.min(until, demand.until ?? 0);
    }
    const waitMs = mayWait ? Math.max(0, Math.ceil(until - performance.now())) : 0;
    this.#isPolling = waitMs > 0;
    return waitMs;
  }

  #onTaken(count: number | undefined): void {
    this.#isPolling = false;
    this.#concurrency = Math.max(this.#concurrency, this.#leases.size);
    for (const demand of this.#demands) {
      const isOver = demand.isAsked && (demand.until ?? 0) <= performance.now();
      if (count) this.#answer(demand, "some");
      else if (isOver) this.#answer(demand, count === 0 ? "none" : "unknown");
    }

    if (!count) return;
    clearTimeout(this.#giveBackTimer);
    this.#giveBackTimer = setTimeout(() => this.#giveBack(), UNFETCHED_MS);
  }

  #answer(demand: Demand, supply: Supply): void {
    this.#demands.delete(demand);
    demand.resolve(supply);
  }

  #giveBack(): void {
    clearTimeout(this.#giveBackTimer);
    if (this.#unfetched.length > 0) this.#concurrency = this.#leases.size - this.#unfetched.length;
    for (const lease of this.#unfetched.splice(0)) lease.end(GIVEN_BACK.verdict).catch(this.#report);
  }

  #checkLeases(): void {
    for (const lease of this.#leases) lease.check();
  }

  /** The exchange takes nothing beside a job that is suspected of crashing workers. */
  #isIsolating(): boolean {
    for (const lease of this.#leases) if (lease.held.taken.isolate) return true;
    return false;
  }

  /** A queue that was obliterated is created again. */
  #onError(error: Error): void {
    if (!hasStatus(error, 404)) this.#report(error);
    else if (this.#phase === "running") {
      this.#store.api.forget();
      void this.#start();
    }
  }
}
