"use strict";
// Lists and counts the jobs of a queue by BullMQ's states.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Listing = exports.STATES = void 0;
exports.readAll = readAll;
const check_js_1 = require("../check.js");
const lists_js_1 = require("../lists.js");
const finished_js_1 = require("./finished.js");
const job_js_1 = require("./job.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
exports.STATES = [
    "active",
    "completed",
    "delayed",
    "failed",
    "prioritized",
    "waiting",
    "waiting-children",
];
/** The waiting jobs that are read to count them by priority. */
const COUNTED_MAX = 5000;
/** The open jobs that a node lists. */
const OPEN_MAX = 1000;
/** One look at a queue. It reads each source at most once. */
class Listing {
    #store;
    #queue;
    #finished;
    #priorities;
    constructor(store) {
        this.#store = store;
    }
    queue() {
        this.#queue ??= this.#store.api.call("GET", "").then((queue) => {
            (0, lists_js_1.checkAvailable)(queue.unavailable_partitions);
            return queue;
        });
        return this.#queue;
    }
    finished() {
        this.#finished ??= new finished_js_1.Finished(this.#store.api).update();
        return this.#finished;
    }
    async count(type) {
        const state = checked(type);
        if (state === "completed" || state === "failed")
            return (await this.all(state)).length;
        const { active, delayed, retrying, waiting, prioritized: counted } = await this.queue();
        if (state === "active")
            return active;
        if (state === "delayed")
            return delayed + retrying;
        if (state !== "waiting" && state !== "prioritized")
            return 0;
        const prioritized = counted ?? (await this.priorities()).length;
        return state === "waiting" ? Math.max(0, waiting - prioritized) : prioritized;
    }
    /** The priority of each waiting job that has one. */
    priorities() {
        this.#priorities ??= this.#readPriorities();
        return this.#priorities;
    }
    /** The jobs of a `type`, from the oldest, or from the one that goes first. */
    async all(type) {
        return this.range(type, 0, -1, true);
    }
    /** The items from the index `start` to `end`, which is included. Negative ones count from the last. */
    async range(type, start, end, isAscending) {
        (0, check_js_1.integer)("start", start, -Number.MAX_SAFE_INTEGER);
        (0, check_js_1.integer)("end", end, -Number.MAX_SAFE_INTEGER);
        const state = checked(type);
        const isReversed = isAscending === (state === "failed");
        const items = [];
        for await (const item of this.#items(state)) {
            if (items.push(item) > end && end >= 0 && start >= 0 && !isReversed)
                break;
        }
        return (isReversed ? items.reverse() : items).slice(start, end === -1 ? undefined : end + 1);
    }
    /** The waiting jobs, with and without a priority. */
    async *backlog(state) {
        const { api } = this.#store;
        for await (const { items } of (0, lists_js_1.pages)(api, "/jobs", { state, limit: 1000 })) {
            for (const job of items) {
                // A list has no notes, and shortens large records.
                const isWhole = !job.attempts && !job.record?.truncated;
                yield { ...job, read: async () => (isWhole ? job : this.#store.at(job)) };
            }
        }
    }
    /** From the oldest, but for the failed ones. */
    async *#items(state) {
        if (state === "failed")
            yield* this.#failed();
        if (state === "active")
            yield* await this.#open("active");
        if (state === "completed")
            yield* [...(await this.finished()).kept.completed.values()].map((it) => this.#item(it));
        if (state === "delayed")
            yield* await this.#delayed();
        if (state === "prioritized") {
            const jobs = await this.#prioritized();
            yield* jobs.sort((one, other) => (0, job_js_1.priorityOf)(one) - (0, job_js_1.priorityOf)(other));
        }
        if (state === "waiting") {
            for await (const job of this.backlog("waiting"))
                if ((await this.#priorityOf(job)) === 0)
                    yield job;
        }
    }
    /** The dead letters outlast the queue's memory of how its jobs have ended. */
    async *#failed() {
        const { kept, dropped, others } = await this.finished();
        const seen = new Set();
        for (const [id, entry] of [...kept.failed].reverse())
            if (entry.isDying && seen.add(id))
                yield this.#item(entry);
        for await (const dead of this.#store.letters()) {
            const { id, partition, offset, diedOn } = dead;
            if (seen.has(id) || dropped.failed.has(id) || others.has(id) || kept.completed.has(id))
                continue;
            seen.add(id);
            const read = async () => {
                const status = await this.#store.at(dead);
                return { ...dead, progress: status?.progress, record: status?.record ?? dead.record };
            };
            yield { partition, offset, finishedOn: kept.failed.get(id)?.finishedOn || diedOn, read };
        }
    }
    async #delayed() {
        const jobs = new Map();
        const add = (job) => jobs.set(`${job.partition}:${job.offset}`, job);
        for await (const job of this.backlog("delayed"))
            add(job);
        for (const job of await this.#open("retrying"))
            add(job);
        return [...jobs.values()].sort((one, other) => (one.until ?? 0) - (other.until ?? 0));
    }
    async #open(state) {
        const count = (await this.queue())[state];
        if (count === 0)
            return [];
        const { items } = await this.#store.api.call("GET", "/open");
        const jobs = items.filter((job) => job.state === state);
        if (items.length >= OPEN_MAX && jobs.length < count) {
            throw (0, unsupported_js_1.unsupported)(`a list of ${count} ${state} jobs`, `a node lists the first ${OPEN_MAX} that have begun`);
        }
        return jobs.map((job) => ({ ...job, ...this.#item(job) }));
    }
    async #prioritized() {
        const jobs = [];
        for await (const job of this.backlog("waiting"))
            if ((await this.#priorityOf(job)) > 0)
                jobs.push(job);
        return jobs;
    }
    async #readPriorities() {
        const priorities = [];
        let read = 0;
        if ((await this.queue()).waiting === 0)
            return priorities;
        for await (const job of this.backlog("waiting")) {
            if (++read > COUNTED_MAX && priorities.length === 0)
                break;
            if (read > COUNTED_MAX) {
                throw (0, unsupported_js_1.unsupported)(`counting over ${COUNTED_MAX} jobs by priority`, "use `queue.count()`");
            }
            const priority = await this.#priorityOf(job);
            if (priority > 0)
                priorities.push(priority);
        }
        return priorities;
    }
    /** A record that a page has shortened may have lost its headers. */
    async #priorityOf(job) {
        if (job.record?.truncated)
            job.record = await (0, lists_js_1.whole)(this.#store.api, this.#store.api.topic, job.record);
        return (0, job_js_1.priorityOf)(job);
    }
    #item(place) {
        const { partition, offset, finishedOn } = place;
        return { partition, offset, finishedOn, read: () => this.#store.at(place) };
    }
}
exports.Listing = Listing;
/** Reads `items`, and leaves out those that are gone by now. */
async function readAll(items) {
    const statuses = await (0, store_js_1.inBatches)(items, (item) => item.read());
    return statuses.filter((status) => (0, job_js_1.stateOf)(status) !== "unknown");
}
/** The jobs of a paused queue are waiting, so none is `paused`. */
function checked(type) {
    if (type === "wait")
        return "waiting";
    if (type === "paused" || exports.STATES.includes(type))
        return type;
    throw (0, unsupported_js_1.unsupported)(`the job type "${type}"`, `the types are ${exports.STATES.join(", ")}`);
}
