// Job schedulers, which Ottla calls schedules, and their form in a request.
import { checkOptions, integer, optional, text } from "./check.js";
import { parseOrKeep } from "./job.js";
import { decodeHeaders, encodeJob, headersWithRetries, IGNORED_OPTIONS, withDefaults, } from "./job-options.js";
export function scheduleRoute(id) {
    return `/schedules/${encodeURIComponent(text("a scheduler's id", id))}`;
}
export function encodeSchedule(id, repeat, template, { attempts, backoff }) {
    checkOptions("repeat", repeat, ["pattern", "tz", "every"]);
    checkOptions("template", template, ["name", "data", "opts"]);
    checkOptions("scheduled job", template.opts ?? {}, ["attempts", "backoff", ...IGNORED_OPTIONS]);
    if ((repeat.pattern === undefined) === (repeat.every === undefined)) {
        throw new TypeError("a scheduler has either pattern or every");
    }
    const job = encodeJob(template.name ?? id, template.data, withDefaults({ attempts, backoff }, template.opts ?? {}));
    return {
        cron: optional(repeat.pattern, (pattern) => text("pattern", pattern)),
        zone: optional(repeat.tz, (zone) => text("tz", zone)),
        every_ms: optional(repeat.every, (every) => integer("every", every, 1)),
        value: job.value,
        headers: headersWithRetries(job),
    };
}
export function decodeSchedule(schedule) {
    const { name, opts } = decodeHeaders(schedule.headers);
    return {
        key: schedule.name,
        name: name || schedule.name,
        pattern: schedule.cron ?? undefined,
        tz: schedule.zone ?? undefined,
        every: schedule.every_ms ?? undefined,
        next: schedule.next_tick ?? undefined,
        template: { data: parseOrKeep(schedule.value), opts },
    };
}
