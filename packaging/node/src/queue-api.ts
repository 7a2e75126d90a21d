// The routes of one queue. The first call creates the queue if it is missing.

import { inspect } from "node:util";

import { Cluster } from "./cluster.js";
import type { ConnectionOptions } from "./connection.js";
import type { Request } from "./endpoint.js";
import { hasStatus, unless } from "./errors.js";
import { Turns } from "./turns.js";
import { warnOnce } from "./warn.js";
import type * as wire from "./wire.js";

const TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/;
/** The routes of one job or schedule, whose 404 does not show that the queue is missing. */
const ITEM_ROUTE = /^\/(job$|jobs\/|schedules\/)/;

/** Each call in flight needs a connection, and thousands of them would use up those of a node. */
const CALLS_MAX = 64;

/** The options by the settings that store them. */
const OPTION_NAMES = { order_by_key: "orderByKey", rate: "limiter", lock_ms: "lockDuration" };

/** The options of a backend, which apply to each of its queues. */
export interface BackendOptions {
  connection?: ConnectionOptions;
  shareGroup?: string;
  orderByKey?: boolean;
}

export type Query = Record<string, string | number | undefined>;

/** The settings that a worker's options stand for. */
export interface SetUp {
  rate?: wire.Rate;
  lock_ms?: number;
}

type Wanted = SetUp & Pick<wire.Settings, "order_by_key">;

export class QueueApi {
  readonly topic: string;
  readonly cluster: Cluster;
  /** Missing for the group that has the topic's name. */
  readonly shareGroup: string | undefined;
  readonly #settings: Wanted;
  readonly #turns = new Turns(CALLS_MAX);
  #ready: Promise<void> | undefined;

  constructor(name: string, { connection, shareGroup, orderByKey }: BackendOptions, setUp: SetUp = {}) {
    if (!TOPIC_NAME.test(name)) {
      throw new TypeError(`a queue's name has up to 249 letters, digits, ".", "_" and "-", unlike ${inspect(name)}`);
    }
    this.topic = name;
    this.cluster = new Cluster(connection);
    this.shareGroup = shareGroup === name ? undefined : shareGroup;
    this.#settings = { order_by_key: orderByKey, ...setUp };
  }

  /** Resolves once the queue is set up. After a failure, the next call begins again. */
  ready(): Promise<void> {
    this.#ready ??= this.#setUp().catch((error) => {
      this.#ready = undefined;
      throw error;
    });
    return this.#ready;
  }

  /** Makes the next call look for the queue again. */
  forget(): void {
    this.#ready = undefined;
  }

  /** The path of a `route` below that of the queue. */
  path(route: string, query: Query = {}): string {
    const given = Object.entries({ group: this.shareGroup, ...query }).filter(([, value]) => value !== undefined);
    const search = given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join("&");
    return `/api/v1/queues/${this.topic}${route}${search && "?"}${search}`;
  }

  async call<T>(method: Request["method"], route: string, body?: string, query: Query = {}): Promise<T> {
    const request = { method, path: this.path(route, query), body, waitMs: 1000 * Number(query.wait ?? 0) };
    // A call that waits on purpose must not hold up the others.
    const send = () =>
      request.waitMs ? this.cluster.send<T>(request) : this.#turns.run(() => this.cluster.send<T>(request));
    await this.ready();
    try {
      return await send();
    } catch (error) {
      if (!hasStatus(error, 404) || (method !== "PUT" && ITEM_ROUTE.test(route))) throw error;
      this.forget();
      await this.ready();
      return send();
    }
  }

  /** Changes the queue's settings. */
  async configure(settings: wire.Settings): Promise<void> {
    await this.ready();
    await this.#put(settings);
  }

  /** Creates a missing queue, but fails with 409 if a plain topic of its name is in use. */
  #put(settings: wire.Settings): Promise<Pick<wire.Queue, "settings">> {
    const body = JSON.stringify({ ...settings, convert: false });
    return this.cluster.send<wire.Queue>({ method: "PUT", path: this.path(""), body });
  }

  /** Changes nothing of an existing queue but the settings that the options name. */
  async #setUp(): Promise<void> {
    const queue = await this.#describe();
    const { rate, ...wanted } = this.#settings;
    try {
      // A missing queue may have a rate too: its group can outlast the topic, or get one while the topic is created.
      const actual = queue && isSatisfied(wanted, queue.settings) ? queue : await this.#put(wanted);
      const { settings } = actual;
      if (rate && this.#shouldStore(rate, settings)) await this.#put({ rate });
    } catch (error) {
      // A user who may only add or take jobs cannot see the queue or its settings, and has to trust them.
      if (!hasStatus(error, 403) || queue?.settings) throw error;
      this.#warnOfUnstored(error);
    }
  }

  /** The queue, if it exists and this user may see it. */
  #describe(): Promise<wire.Queue | undefined> {
    return unless([403, 404], this.cluster.send<wire.Queue>({ method: "GET", path: this.path("") }));
  }

  #warnOfUnstored(error: Error): void {
    for (const [setting, option] of Object.entries(OPTION_NAMES)) {
      if (this.#settings[setting as keyof Wanted] === undefined) continue;
      const effect = `the option ${option} has no effect unless the queue ${this.topic} has that setting already`;
      warnOnce("OTTLA_SETTING_NOT_STORED", `${effect}, because this user may not store it: ${error.message}`);
    }
  }

  /** A queue has one rate, which may be an operator's. So a worker only lowers it, and warns if it asks for more. */
  #shouldStore(rate: wire.Rate, actual: wire.Queue["settings"]): boolean {
    if (!actual?.rate_max) return true;
    const window_ms = actual.rate_window_ms ?? 1000;
    const excess = rate.max * window_ms - actual.rate_max * rate.window_ms;
    if (excess > 0) {
      const limits = `its rate limit of ${actual.rate_max} in ${window_ms} ms, not the limiter of ${rate.max} in ${rate.window_ms} ms`;
      process.emitWarning(`the queue ${this.topic} keeps ${limits}; \`ottla queue create --rate\` raises it`);
    }
    return excess < 0;
  }
}

function isSatisfied({ order_by_key, lock_ms }: Wanted, actual: wire.Queue["settings"]): boolean {
  const hasOrder = order_by_key === undefined || order_by_key === actual?.order_by_key;
  return hasOrder && (lock_ms === undefined || lock_ms === actual?.lock_ms);
}
