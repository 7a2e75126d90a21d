"use strict";
// Job schedulers. The cluster adds their jobs, so a worker has no next job to add.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Scheduling = void 0;
const options_js_1 = require("../bullmq/options.js");
const schedulers_js_1 = require("../bullmq/schedulers.js");
const unsupported_js_1 = require("../bullmq/unsupported.js");
const handover_js_1 = require("./handover.js");
const options_js_2 = require("./options.js");
const settings_js_1 = require("./settings.js");
class Scheduling extends settings_js_1.Settings {
    #schedulers = new schedulers_js_1.Schedulers(this.store);
    #listed = new handover_js_1.Handover();
    async addJobScheduler(key, _next, data, templateOptions, { name, pattern, tz, every, startDate, endDate, limit, offset }, firstOptions) {
        if (this.owner.options.settings?.repeatStrategy)
            throw (0, unsupported_js_1.unsupported)("repeatStrategy", "the cluster computes the ticks");
        if (limit !== undefined || offset)
            throw (0, unsupported_js_1.unsupported)(`a scheduler's ${offset ? "offset" : "limit"}`, "use its dates");
        const checked = (0, options_js_2.checkJobOptions)(templateOptions);
        if (checked.deduplication)
            throw (0, unsupported_js_1.unsupported)("a scheduler's deduplication", "a tick is skipped while a job waits");
        // BullMQ shows `immediately` only by a first job without a delay.
        const immediately = Boolean(pattern) && firstOptions.delay === 0 && !startDate;
        const repeat = { pattern: pattern || undefined, tz, every: every || undefined, startDate, endDate, immediately };
        const opts = Object.fromEntries(Object.entries(checked).filter(([option]) => options_js_1.TEMPLATE_OPTIONS.includes(option)));
        const job = await this.#schedulers.upsert(key, repeat, { name, data: JSON.parse(data), opts }, {});
        return [job.id, job.delay];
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
function hashOf({ name, pattern, tz, every, startDate, endDate, template }) {
    const texts = { data: JSON.stringify(template?.data), opts: JSON.stringify(template?.opts) };
    const fields = Object.entries({ name, pattern, tz, every, startDate, endDate, ...texts });
    return Object.fromEntries(fields.flatMap(([field, value]) => (value === undefined ? [] : [[field, String(value)]])));
}
