"use strict";
// Job schedulers, which Ottla calls schedules, and their form in a request.
Object.defineProperty(exports, "__esModule", { value: true });
exports.scheduleRoute = scheduleRoute;
exports.encodeSchedule = encodeSchedule;
exports.decodeSchedule = decodeSchedule;
const check_js_1 = require("./check.js");
const job_js_1 = require("./job.js");
const job_options_js_1 = require("./job-options.js");
function scheduleRoute(id) {
    return `/schedules/${encodeURIComponent((0, check_js_1.text)("a scheduler's id", id))}`;
}
function encodeSchedule(id, repeat, template, { attempts, backoff }) {
    (0, check_js_1.checkOptions)("repeat", repeat, ["pattern", "tz", "every"]);
    (0, check_js_1.checkOptions)("template", template, ["name", "data", "opts"]);
    (0, check_js_1.checkOptions)("scheduled job", template.opts ?? {}, ["attempts", "backoff", ...job_options_js_1.IGNORED_OPTIONS]);
    if ((repeat.pattern === undefined) === (repeat.every === undefined)) {
        throw new TypeError("a scheduler has either pattern or every");
    }
    const job = (0, job_options_js_1.encodeJob)(template.name ?? id, template.data, (0, job_options_js_1.withDefaults)({ attempts, backoff }, template.opts ?? {}));
    return {
        cron: (0, check_js_1.optional)(repeat.pattern, (pattern) => (0, check_js_1.text)("pattern", pattern)),
        zone: (0, check_js_1.optional)(repeat.tz, (zone) => (0, check_js_1.text)("tz", zone)),
        every_ms: (0, check_js_1.optional)(repeat.every, (every) => (0, check_js_1.integer)("every", every, 1)),
        value: job.value,
        headers: (0, job_options_js_1.headersWithRetries)(job),
    };
}
function decodeSchedule(schedule) {
    const { name, opts } = (0, job_options_js_1.decodeHeaders)(schedule.headers);
    return {
        key: schedule.name,
        name: name || schedule.name,
        pattern: schedule.cron ?? undefined,
        tz: schedule.zone ?? undefined,
        every: schedule.every_ms ?? undefined,
        next: schedule.next_tick ?? undefined,
        template: { data: (0, job_js_1.parseOrKeep)(schedule.value), opts },
    };
}
