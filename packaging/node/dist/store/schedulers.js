"use strict";
// Job schedulers. Each is a schedule of the cluster that skips its tick while its last job waits.
//
// The ticks of an interval are its multiples since 1970, but BullMQ counts from the call. So the first job is added here,
// and the schedule delays the others by the difference.
//
// A schedule has no dates, so it also ticks before `startDate`. A worker drops such an *early* job, unless that has waited
// beyond the first real tick, which the schedule has then skipped.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Schedulers = void 0;
exports.jobKey = jobKey;
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const headers_js_1 = require("./headers.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const DELAY = "ottla-delay-ms";
const DELAY_MS_MAX = 30 * 24 * 3600 * 1000;
/** The most of an interval that its jobs are delayed. A job must have begun before the next tick, or that is skipped. */
const DELAY_SHARE_MAX = 0.9;
class Schedulers {
    #store;
    constructor(store) {
        this.#store = store;
    }
    /** Resolves with the id and the delay of the next job. With `immediately`, a `pattern` gets one at once too. */
    async upsert(repeat, { name, data, opts }, immediately) {
        const { key, every, pattern, tz: zone } = repeat;
        const route = scheduleRoute(key);
        const job = { ...(0, options_js_1.encodeJob)(name, data, { opts, repeat }), id: jobKey(key) };
        const old = await this.#store.schedule(key);
        const isNew = !old || (old.every_ms ?? undefined) !== every || (old.cron ?? undefined) !== pattern;
        const delay = isNew ? phaseOf(every) : delayOf(old);
        const own = Object.entries({ "ottla-id": job.id, "ottla-priority": job.priority, [DELAY]: delay });
        const extras = own.filter(([, value]) => value).map(([key, value]) => ({ key, value: String(value) }));
        const headers = [...(0, headers_js_1.headersWithRetries)(job), ...extras];
        const body = {
            cron: pattern,
            zone,
            every_ms: every,
            value: job.value,
            headers,
            skip_if_waiting: true,
        };
        const schedule = await this.#store.api.call("PUT", route, JSON.stringify(body));
        const isSame = old?.value === job.value && JSON.stringify(old.headers) === JSON.stringify(schedule.headers);
        const cancelledUntil = old && (isNew || !isSame) ? await this.#cancelDelayed(key) : undefined;
        const now = Date.now();
        const due = (isNew && every) || immediately ? now : isNew ? undefined : cancelledUntil;
        const next = due ?? nextOf(schedule) ?? now;
        const first = { ...job, unique_until: "end", delay_ms: Math.max(0, next - now) || undefined };
        const [id = `repeat:${key}:${next}`] = due === undefined ? [] : await this.#store.add([first]);
        return [id, Math.max(0, next - now)];
    }
    async remove(key) {
        const removed = await (0, errors_js_1.unless)([404], this.#store.api.call("DELETE", scheduleRoute(key)));
        if (removed)
            await this.#cancelDelayed(key);
        return removed !== undefined;
    }
    /** From the one whose job is next. */
    async list() {
        const all = [];
        for await (const schedule of this.#store.schedules())
            all.push(decode(schedule));
        return all.sort((one, other) => (one.next ?? 0) - (other.next ?? 0));
    }
    async get(key) {
        return (0, check_js_1.optional)(await this.#store.schedule(key), decode);
    }
    /** True for a job that must not run. A schedule has no dates, so a worker keeps them, and deletes it after its end. */
    async isSurplus(taken, report) {
        const { repeat, past } = (0, options_js_1.labelOf)(taken.headers) ?? {};
        if (!repeat || past)
            return false;
        const { key, endDate = Infinity } = repeat;
        const { due, isEarly } = tickOf(taken.headers);
        if (due > endDate)
            await this.#deleteIfEnded(key, due).catch(report);
        if (due > endDate || (isEarly && Date.now() < due))
            return true;
        // A schedule does not know the job that `upsert` has added, so one of its own may wait behind that.
        const mayHaveSuccessor = (isEarly || Number.isNaN(due)) && taken.attempt === 1;
        const last = mayHaveSuccessor ? await this.#store.search(jobKey(key)) : undefined;
        if (!last || last.id === taken.id || !["waiting", "active"].includes(last.state))
            return false;
        return tickOf(last.record?.headers ?? []).due <= Math.min(endDate, Date.now());
    }
    async #deleteIfEnded(key, due) {
        const schedule = await this.#store.schedule(key);
        if (!(((0, options_js_1.labelOf)(schedule?.headers)?.repeat?.endDate ?? Infinity) < due))
            return;
        await (0, errors_js_1.unless)([404], this.#store.api.call("DELETE", scheduleRoute(key)));
    }
    /** Cancels the job of a tick that is not due yet. Resolves with the end of its delay, if it had one. */
    async #cancelDelayed(key) {
        const last = await this.#store.search(jobKey(key));
        const tick = tickOf(last?.record?.headers ?? []);
        if (last?.state === "waiting" && tick.isEarly && Date.now() < tick.due)
            await this.#store.cancel(last);
        return last?.state === "delayed" && (await this.#store.cancel(last)) ? (last.until ?? undefined) : undefined;
    }
}
exports.Schedulers = Schedulers;
/** The time for which a job is due, which is NaN unless a schedule has added it. */
function tickOf(headers) {
    const { startDate = 0, firstTick = startDate } = (0, options_js_1.labelOf)(headers)?.repeat ?? {};
    const due = Number((0, headers_js_1.headerValue)(headers, "ottla-tick") ?? Number.NaN) + Number((0, headers_js_1.headerValue)(headers, DELAY) ?? 0);
    return due <= startDate ? { due: firstTick, isEarly: true } : { due, isEarly: false };
}
/** The id by which a node finds the latest job of a scheduler. */
function jobKey(key) {
    return `repeat:${key}`;
}
function scheduleRoute(key) {
    return `/schedules/${encodeURIComponent((0, check_js_1.text)("a scheduler's id", key))}`;
}
function phaseOf(every) {
    return every ? Math.floor(Math.min(Date.now() % every, every * DELAY_SHARE_MAX, DELAY_MS_MAX)) : 0;
}
function delayOf({ headers }) {
    return Number((0, headers_js_1.headerValue)(headers, DELAY) ?? 0);
}
function nextOf(schedule) {
    if (schedule.next_tick === null)
        return undefined;
    const { startDate = 0, firstTick } = (0, options_js_1.labelOf)(schedule.headers)?.repeat ?? {};
    if (firstTick && schedule.next_tick <= startDate)
        return firstTick;
    const next = schedule.next_tick + delayOf(schedule);
    // The job of the last tick may not be due yet.
    const previous = next - (schedule.every_ms ?? 0);
    return previous > Date.now() ? previous : next;
}
function decode(schedule) {
    const { opts, repeat } = (0, options_js_1.labelOf)(schedule.headers) ?? {};
    return {
        key: schedule.name,
        name: (0, headers_js_1.headerValue)(schedule.headers, "name") ?? schedule.name,
        pattern: schedule.cron ?? undefined,
        tz: schedule.zone ?? undefined,
        every: schedule.every_ms ?? undefined,
        startDate: repeat?.startDate,
        endDate: repeat?.endDate,
        next: nextOf(schedule),
        data: (0, notes_js_1.parseOrKeep)(schedule.value),
        opts: opts ?? (0, headers_js_1.foreignOptions)(schedule.headers),
    };
}
