"use strict";
// The pause and the limits of a queue, which BullMQ calls its meta fields.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Settings = void 0;
const check_js_1 = require("../check.js");
const limiter_js_1 = require("../store/limiter.js");
const listing_js_1 = require("../store/listing.js");
const warn_js_1 = require("../warn.js");
const getters_js_1 = require("./getters.js");
/** Redis' time to live of a key that does not exist. */
const NO_TTL = -2;
class Settings extends getters_js_1.Getters {
    /** The fields with which each `Queue` describes itself, such as its version. No node stores them. */
    #own = {};
    async pause(pause) {
        await this.store.api.call("POST", pause ? "/pause" : "/resume");
    }
    async setQueueMeta(values) {
        const { concurrency, max, duration, ...own } = values;
        for (const [field, value] of Object.entries(own))
            this.#own[field] = String(value);
        if (concurrency !== undefined)
            await this.store.setConcurrency((0, check_js_1.integer)("concurrency", Number(concurrency), 1));
        if (max !== undefined) {
            await this.store.api.configure({ rate: (0, limiter_js_1.encodeLimiter)({ max: Number(max), duration: Number(duration) }) });
        }
        return Object.keys(values).length;
    }
    /** Without a global rate limit, the `limiter` of the queue's workers applies again. */
    async removeQueueMetaFields(fields) {
        const listing = new listing_js_1.Listing(this.store);
        const before = await this.#meta(listing);
        if (fields.includes("concurrency") && before.concurrency)
            await this.store.setConcurrency(0);
        if (fields.includes("max"))
            await this.store.api.configure({ rate: (0, limiter_js_1.listedLimiter)(await listing.queue()) ?? { max: 0 } });
        return fields.filter((field) => field in before).length;
    }
    getQueueMeta() {
        return this.#meta(new listing_js_1.Listing(this.store));
    }
    async getQueueMetaFields(fields) {
        const meta = await this.getQueueMeta();
        return fields.map((field) => meta[field] ?? null);
    }
    async getQueueMetaField(field) {
        return this.#own[field] ?? (await this.getQueueMeta())[field] ?? null;
    }
    async hasQueueMetaField(field) {
        return field in (await this.getQueueMeta());
    }
    async isMaxed() {
        const listing = new listing_js_1.Listing(this.store);
        return (await listing.count("active")) >= ((await listing.settings()).concurrency_max ?? Infinity);
    }
    async setRateLimit(ms) {
        (0, warn_js_1.warnOnce)("OTTLA_RATE_LIMIT", "on Ottla, rateLimit() holds back only the workers of the process that calls it");
        this.owner.local.limit(this.store.api.topic, ms);
    }
    /** Only `rateLimit` has an end. A queue's rate spreads its jobs evenly. */
    async getRateLimitTtl() {
        return this.limitLeft() || NO_TTL;
    }
    async removeRateLimitKey() {
        const wasLimited = this.limitLeft() > 0;
        this.owner.local.limit(this.store.api.topic, 0);
        return Number(wasLimited);
    }
    limitLeft() {
        return this.owner.local.limitLeft(this.store.api.topic);
    }
    async #meta(listing) {
        const { concurrency_max, rate_max, rate_window_ms } = await listing.settings();
        const meta = { ...this.#own };
        if (await listing.isPaused())
            meta.paused = "1";
        if (concurrency_max)
            meta.concurrency = String(concurrency_max);
        if (rate_max)
            Object.assign(meta, { max: String(rate_max), duration: String(rate_window_ms ?? 1000) });
        return meta;
    }
}
exports.Settings = Settings;
