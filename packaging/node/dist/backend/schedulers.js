"use strict";
// Job schedulers. The cluster adds their jobs, so a worker has no next job to add.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Scheduling = void 0;
const check_js_1 = require("../check.js");
const schedulers_js_1 = require("../store/schedulers.js");
const unsupported_js_1 = require("../store/unsupported.js");
const handover_js_1 = require("./handover.js");
const options_js_1 = require("./options.js");
const settings_js_1 = require("./settings.js");
/** The options that a scheduler passes on to its jobs. */
const TEMPLATE_OPTIONS = [
    ...["attempts", "backoff", "keepLogs", "priority"],
    ...["removeOnComplete", "removeOnFail", "sizeLimit", "stackTraceLimit"],
];
class Scheduling extends settings_js_1.Settings {
    #schedulers = new schedulers_js_1.Schedulers(this.store);
    #listed = new handover_js_1.Handover();
    async addJobScheduler(key, next, data, templateOptions, { name, pattern, tz, every, startDate, endDate, limit, offset }, firstOptions) {
        if (this.owner.options.settings?.repeatStrategy)
            throw (0, unsupported_js_1.unsupported)("repeatStrategy", "the cluster computes the ticks");
        if (limit !== undefined || offset)
            throw (0, unsupported_js_1.unsupported)(`a scheduler's ${offset ? "offset" : "limit"}`, "use its dates");
        if (every && startDate)
            throw (0, unsupported_js_1.unsupported)("a scheduler with both every and startDate", "use a pattern");
        const checked = (0, options_js_1.checkJobOptions)(templateOptions, this.owner.backendOptions);
        if (checked.group)
            throw (0, unsupported_js_1.unsupported)("a scheduler's group", "the key of its jobs is its id");
        if (checked.deduplication)
            throw (0, unsupported_js_1.unsupported)("a scheduler's deduplication", "a tick is skipped while a job waits");
        // BullMQ shows `immediately` only by a first job without a delay.
        const immediately = Boolean(pattern) && firstOptions.delay === 0 && !startDate;
        const repeat = {
            key,
            startDate,
            endDate,
            // A node computes ticks only from the present.
            firstTick: startDate && startDate > Date.now() ? next : undefined,
            pattern: pattern || undefined,
            tz: pattern ? (tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone) : undefined,
            every: every ? (0, check_js_1.integer)("every", every, 1000) : undefined,
        };
        const opts = Object.fromEntries(Object.entries(checked).filter(([option]) => TEMPLATE_OPTIONS.includes(option)));
        return this.#schedulers.upsert(repeat, { name, data: JSON.parse(data), opts }, immediately);
    }
    async updateJobSchedulerNextMillis() {
        return null;
    }
    /** Resolves with 0 if there was one. */
    async removeJobScheduler(key) {
        return (await this.#schedulers.remove(key)) ? 0 : 1;
    }
    async isJobScheduler(key) {
        return (await this.#schedulers.get(key)) !== undefined;
    }
    async getJobScheduler(key) {
        const scheduler = await this.#schedulers.get(key);
        return scheduler ? [Object.entries(hashOf(scheduler)).flat(), scheduler.next?.toString() ?? null] : [null, null];
    }
    async getJobSchedulerData(key) {
        const scheduler = this.#listed.take(key) ?? (await this.#schedulers.get(key));
        return scheduler ? hashOf(scheduler) : {};
    }
    async getJobSchedulersRange(start, end, asc) {
        const all = await this.#schedulers.list();
        const range = (asc ? all : all.reverse()).slice(start, end === -1 ? undefined : end + 1);
        for (const scheduler of range)
            this.#listed.put(scheduler.key, scheduler);
        return range.flatMap(({ key, next }) => [key, String(next)]);
    }
    async getJobSchedulersCount() {
        return (await this.#schedulers.list()).length;
    }
}
exports.Scheduling = Scheduling;
/** The fields that BullMQ keeps in Redis. */
function hashOf({ name, pattern, tz, every, startDate, endDate, data, opts }) {
    const texts = { data: JSON.stringify(data), opts: JSON.stringify(opts) };
    const fields = Object.entries({ name, pattern, tz, every, startDate, endDate, ...texts });
    return Object.fromEntries(fields.flatMap(([field, value]) => (value === undefined ? [] : [[field, String(value)]])));
}
