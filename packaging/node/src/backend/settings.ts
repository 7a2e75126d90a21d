// The pause and the limits of a queue, which BullMQ calls its meta fields.

import { integer } from "../check.js";
import { encodeLimiter, listedLimiter } from "../store/limiter.js";
import { Listing } from "../store/listing.js";
import { warnOnce } from "../warn.js";
import { Getters } from "./getters.js";

/** Redis' time to live of a key that does not exist. */
const NO_TTL = -2;

export abstract class Settings extends Getters {
  /** The fields with which each `Queue` describes itself, such as its version. No node stores them. */
  readonly #own: Record<string, string> = {};

  async pause(pause: boolean): Promise<void> {
    await this.store.api.call("POST", pause ? "/pause" : "/resume");
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const { concurrency, max, duration, ...own } = values;
    for (const [field, value] of Object.entries(own)) this.#own[field] = String(value);
    if (concurrency !== undefined) await this.store.setConcurrency(integer("concurrency", Number(concurrency), 1));
    if (max !== undefined) {
      await this.store.api.configure({ rate: encodeLimiter({ max: Number(max), duration: Number(duration) }) });
    }
    return Object.keys(values).length;
  }

  /** Without a global rate limit, the `limiter` of the queue's workers applies again. */
  async removeQueueMetaFields(fields: string[]): Promise<number> {
    const listing = new Listing(this.store);
    const before = await this.#meta(listing);
    if (fields.includes("concurrency") && before.concurrency) await this.store.setConcurrency(0);
    if (fields.includes("max"))
      await this.store.api.configure({ rate: listedLimiter(await listing.queue()) ?? { max: 0 } });
    return fields.filter((field) => field in before).length;
  }

  getQueueMeta(): Promise<Record<string, string>> {
    return this.#meta(new Listing(this.store));
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta();
    return fields.map((field) => meta[field] ?? null);
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return this.#own[field] ?? (await this.getQueueMeta())[field] ?? null;
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return field in (await this.getQueueMeta());
  }

  async isMaxed(): Promise<boolean> {
    const listing = new Listing(this.store);
    return (await listing.count("active")) >= ((await listing.settings()).concurrency_max ?? Infinity);
  }

  async setRateLimit(ms: number): Promise<void> {
    warnOnce("OTTLA_RATE_LIMIT", "on Ottla, rateLimit() holds back only the workers of the process that calls it");
    this.owner.local.limit(this.store.api.topic, ms);
  }

  /** Only `rateLimit` has an end. A queue's rate spreads its jobs evenly. */
  async getRateLimitTtl(): Promise<number> {
    return this.limitLeft() || NO_TTL;
  }

  async removeRateLimitKey(): Promise<number> {
    const wasLimited = this.limitLeft() > 0;
    this.owner.local.limit(this.store.api.topic, 0);
    return Number(wasLimited);
  }

  protected limitLeft(): number {
    return this.owner.local.limitLeft(this.store.api.topic);
  }

  async #meta(listing: Listing): Promise<Record<string, string>> {
    const { concurrency_max, rate_max, rate_window_ms } = await listing.settings();
    const meta = { ...this.#own };
    if (await listing.isPaused()) meta.paused = "1";
    if (concurrency_max) meta.concurrency = String(concurrency_max);
    if (rate_max) Object.assign(meta, { max: String(rate_max), duration: String(rate_window_ms ?? 1000) });
    return meta;
  }
}
