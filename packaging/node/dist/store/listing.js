"use strict";
// Lists and counts the jobs of a queue by BullMQ's states.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Listing = void 0;
exports.readAll = readAll;
const check_js_1 = require("../check.js");
const cluster_js_1 = require("../cluster.js");
const errors_js_1 = require("../errors.js");
const lists_js_1 = require("../lists.js");
const finished_js_1 = require("./finished.js");
const job_js_1 = require("./job.js");
const notes_js_1 = require("./notes.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
const STATES = ["active", "completed", "delayed", "failed", "prioritized", "waiting", "waiting-children"];
/** The open jobs that a node lists. */
const OPEN_MAX = 1000;
/** The tries to describe a queue whose leader is unavailable. They outlast a failover. */
const DESCRIPTIONS_MAX = 15;
/** The seconds for which a look at the failed jobs waits for a dead letter. */
const DYING_WAIT = 1;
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
        this.#queue ??= this.#describe();
        return this.#queue;
    }
    async settings() {
        const { settings } = await this.queue();
        if (!settings)
            throw (0, errors_js_1.rejection)(403, "reading a queue's limits needs the ACL DESCRIBE_CONFIGS on the group");
        return settings;
    }
    async isPaused() {
        const { paused } = await this.queue();
        if (paused === null)
            throw (0, errors_js_1.rejection)(403, "isPaused needs the ACL DESCRIBE_CONFIGS on the group");
        return paused;
    }
    finished() {
        this.#finished ??= new finished_js_1.Finished(this.#store.api).update();
        return this.#finished;
    }
    async count(type) {
        const state = checked(type);
        if (state === "completed")
            return (await this.all(state)).length;
        if (state === "failed")
            return this.#countFailed();
        const { active, delayed, retrying, waiting, prioritized } = await this.queue();
        if (state === "active")
            return active;
        if (state === "delayed")
            return delayed + retrying;
        if (state !== "waiting" && state !== "prioritized")
            return 0;
        return state === "waiting" ? Math.max(0, waiting - prioritized) : prioritized;
    }
    async countPerPriority(priorities) {
        const [all, without] = await Promise.all([this.priorities(), this.count("waiting")]);
        return priorities.map((priority) => (priority === 0 ? without : all.filter((it) => it === priority).length));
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
        if (state === "prioritized" && (await this.queue()).prioritized !== 0) {
            const jobs = await this.#prioritized();
            yield* jobs.sort((one, other) => (0, job_js_1.priorityOf)(one) - (0, job_js_1.priorityOf)(other));
        }
        if (state === "waiting") {
            for await (const job of this.backlog("waiting"))
                if ((await this.#priorityOf(job)) === 0)
                    yield job;
        }
    }
    async #describe() {
        const { api } = this.#store;
        for (let tries = 1;; tries++) {
            const queue = await api.call("GET", "");
            if (tries === DESCRIPTIONS_MAX)
                (0, lists_js_1.checkAvailable)(queue.unavailable_partitions);
            if (!queue.unavailable_partitions?.length)
                return queue;
            await api.cluster.pause((0, cluster_js_1.pauseMs)(tries));
        }
    }
    async #countFailed() {
        let queue = await this.queue();
        // A node counts the dead jobs of all topics of a group.
        if (queue.dead === null || this.#store.api.shareGroup)
            return (await this.all("failed")).length;
        if (queue.dying > 0)
            queue = await this.#dying().then(() => this.#describe());
        return (queue.dead ?? 0) + queue.dying;
    }
    /** The jobs whose letters are not written soon. `removeOnFail` removes other jobs only after that. */
    async #dying() {
        const read = async () => {
            const { items } = await this.#store.api.call("GET", "/open");
            return items.filter(({ state }) => state === "dying");
        };
        const last = (await this.queue()).dying > 0 ? (await read()).at(-1) : undefined;
        if (!last)
            return [];
        await this.#store.at(last, DYING_WAIT);
        return read();
    }
    async *#failed() {
        const dying = (await this.#dying()).reverse();
        yield* dying.map((job) => this.#item({ ...job, finishedOn: Date.now() }));
        for await (const dead of this.#store.letters()) {
            const { finishedOn, keep } = (0, notes_js_1.endingOf)(dead);
            // An untracked letter may be of a job that `removeOnFail` has only hidden.
            if (keep?.count !== 0 && !dying.some(({ id }) => id === dead.id))
                yield this.#itemOfLetter(dead, finishedOn);
        }
    }
    #itemOfLetter(dead, finishedOn) {
        const read = async () => {
            const status = await this.#store.at(dead);
            return { ...dead, progress: status?.progress, record: status?.record ?? dead.record };
        };
        return { partition: dead.partition, offset: dead.offset, finishedOn: finishedOn || dead.diedOn, read };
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
        if ((await this.queue()).prioritized === 0)
            return priorities;
        for await (const job of this.backlog("waiting")) {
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
    if (type === "paused" || STATES.includes(type))
        return type;
    throw (0, unsupported_js_1.unsupported)(`the job type "${type}"`, `the types are ${STATES.join(", ")}`);
}
