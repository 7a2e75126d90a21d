"use strict";
// The jobs of one queue by BullMQ's ids: finds, adds and removes them.
//
// A job without a `jobId` is numbered from 1 by its offset, with `PARTITION:` in front beyond the first partition.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Store = void 0;
exports.idOf = idOf;
exports.inBatches = inBatches;
const adder_js_1 = require("../adder.js");
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const lists_js_1 = require("../lists.js");
const queue_api_js_1 = require("../queue-api.js");
const finished_js_1 = require("./finished.js");
const headers_js_1 = require("./headers.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const DEFAULT_PREFIX = "bull";
const NUMBERED = /^(?:(?<partition>\d{1,9}):)?(?<number>[1-9]\d{0,14})$/;
/** The time after which the finished jobs are read again, so that those which the queue has forgotten leave the memory. */
const FINISHED_AGE_MS = 60_000;
/** The items that `inBatches` changes at a time. */
const BATCH_ITEMS = 16;
/** The states of jobs that are gone, as BullMQ sees it. */
const GONE = ["cancelled", "skipped", "finished"];
class Store {
    name;
    prefix;
    api;
    adder;
    #finished;
    constructor(name, prefix = DEFAULT_PREFIX, options = {}, setUp) {
        this.name = name;
        this.prefix = (0, check_js_1.text)("prefix", prefix);
        const topic = prefix === DEFAULT_PREFIX ? escaped(name) : `${escaped(prefix)}--${escaped(name)}`;
        this.api = new queue_api_js_1.QueueApi(topic, options, setUp);
        this.adder = new adder_js_1.Adder(this.api);
    }
    /** The job at `place`, in any state, after waiting up to `wait` seconds for its end. */
    at(place, wait) {
        return (0, errors_js_1.unless)([404], this.api.call("GET", routeOf(place), undefined, { wait }));
    }
    /** The latest job that a node knows by `id`, in any state. */
    async search(id) {
        const status = await (0, errors_js_1.unless)([404], this.api.call("GET", "/job", undefined, { id }));
        // The latest record may be a retry in the topic's own share group.
        const first = this.api.shareGroup && (0, options_js_1.labelOf)(status?.record?.headers)?.first;
        return first ? this.at(first) : status;
    }
    /** The latest record of the job with BullMQ's `id`, in any state. */
    async locate(id) {
        const parts = NUMBERED.exec(id)?.groups;
        if (!parts) {
            // A node also knows jobs by the keys of deduplication and of schedulers, which are no ids in BullMQ.
            const status = id ? await this.search(id) : undefined;
            return status && id.includes(":") && idOf(status, status.record) !== id ? undefined : status;
        }
        const status = await this.at({ partition: Number(parts.partition ?? 0), offset: Number(parts.number) - 1 });
        if (status && idOf(status, status.record) !== id)
            return undefined;
        // A record that replaces another carries its number as an id.
        return (!status || GONE.includes(status.state) ? await this.search(id) : undefined) ?? status;
    }
    /** The job with `id`, unless it is removed or forgotten. */
    async find(id) {
        const status = await this.locate(id);
        return status && !(await this.#isGone(status)) ? status : undefined;
    }
    /** Resolves with the id of each job, or with that of the job which it repeats. */
    async add(jobs) {
        const added = await this.adder.add(jobs);
        const idOfAdded = async (job, { id, duplicate }) => {
            const label = (0, options_js_1.labelOf)(job.headers);
            if (!id && label?.id === undefined)
                throw new Error("the job was added, but the node has lost its id");
            if (label?.id === undefined)
                return idOf(placeOf(id), null);
            const holder = duplicate && id && job.unique_until === "removal" && (await this.at(placeOf(id)));
            // Only readers know that a rule has dropped the job which has the id.
            if (holder && (await this.#isGone(holder)))
                await this.adder.add([{ ...job, unique_until: "end" }]);
            return label.id;
        };
        return Promise.all(jobs.map((job, index) => idOfAdded(job, added[index])));
    }
    /** Resolves with false if the job has begun or ended meanwhile. */
    async cancel(place) {
        return (await (0, errors_js_1.unless)([404, 409], this.api.call("POST", `${routeOf(place)}/cancel`))) !== undefined;
    }
    async promote(place) {
        return (await (0, errors_js_1.unless)([404, 409], this.api.call("POST", `${routeOf(place)}/promote`))) !== undefined;
    }
    /** Removes a job in any state. Resolves with false if it is active. */
    async remove(status) {
        const isOldDeath = (0, finished_js_1.finishedState)(status) === "failed" && !(await this.#isStoredDeath(status));
        const removed = await (0, errors_js_1.unless)([409], this.api.call("POST", `${routeOf(status)}/remove`));
        if (!removed)
            return false;
        if (isOldDeath)
            await this.#endLetter(status);
        return true;
    }
    async *schedules() {
        for await (const { items } of (0, lists_js_1.pages)(this.api, "/schedules"))
            yield* items;
    }
    /** The id of the job that keeps others with this `deduplication.id` from being added. */
    async deduplicating(id) {
        const status = await this.search((0, options_js_1.deduplicationKey)(id));
        if (!status?.record || status.state === "cancelled")
            return null;
        const ttl = (0, options_js_1.labelOf)(status.record.headers)?.opts.deduplication?.ttl;
        const hasEnded = (0, finished_js_1.finishedState)(status) !== undefined || GONE.includes(status.state);
        return (ttl ? Date.now() < status.record.timestamp + ttl : !hasEnded) ? idOf(status, status.record) : null;
    }
    async schedule(name) {
        for await (const schedule of this.schedules())
            if (schedule.name === name)
                return schedule;
        return undefined;
    }
    /** The dead letters, from the newest. */
    async *letters() {
        for await (const { items, dead_letter_topic } of (0, lists_js_1.pages)(this.api, "/dead")) {
            for (const { letter, timestamp, record: listed } of items) {
                const record = await (0, lists_js_1.whole)(this.api, dead_letter_topic, listed);
                const fact = (name) => (0, headers_js_1.headerValue)(record.headers, `__dlq.errors.${name}`);
                if (fact("topic") !== this.api.topic)
                    continue;
                const id = `${this.api.topic}:${fact("partition")}:${fact("offset")}`;
                const ending = { state: "dead", attempts: Number(fact("delivery.count") ?? 0), reason: fact("reason") ?? null };
                yield { id, ...placeOf(id), ...ending, result: null, record, letter, diedOn: timestamp };
            }
        }
    }
    /** Limits the jobs that all workers together hold. 0 removes the limit. */
    setConcurrency(concurrency) {
        return this.api.configure({ concurrency });
    }
    /** Removes jobs in any state, and resolves with false for each active one. */
    removeAll(jobs) {
        return inBatches(jobs, (job) => this.remove(job));
    }
    /** Deletes the queue with its topics and groups. The next call creates it again. */
    async delete({ settings, paused }) {
        await this.#deleteParts(settings?.dead_letter_topic);
        if (!paused && !settings?.rate_max && !settings?.concurrency_max)
            return;
        // These settings outlast their group, and only a queue can drop them. Doing so before would have let its jobs run.
        await this.api.configure({ rate: { max: 0 }, concurrency: settings?.concurrency_max ? 0 : undefined });
        await this.api.call("POST", "/resume");
        await this.#deleteParts(settings?.dead_letter_topic);
    }
    async close() {
        await this.adder.flush();
        this.api.cluster.close();
    }
    async #deleteParts(letterTopic) {
        const { topic, cluster } = this.api;
        // Workers create the queue again once its topic is missing, so that goes after the dead letters.
        const letters = letterTopic === `dlq.${topic}` ? [`topics/dlq.${topic}`] : [];
        for (const path of [...letters, `groups/${topic}.redrive`, `topics/${topic}`, `groups/${topic}`]) {
            await (0, errors_js_1.unless)([404], cluster.send({ method: "DELETE", path: `/api/v1/${path}` }));
        }
        this.api.forget();
        this.#finished = undefined;
    }
    async #isGone(status) {
        const state = (0, finished_js_1.finishedState)(status);
        if (!state || GONE.includes(status.state))
            return GONE.includes(status.state);
        const { keep } = (0, notes_js_1.endingOf)(status);
        if (keep?.count === 0)
            return true;
        if (status.letter || (keep?.count === undefined && keep?.age === undefined))
            return false;
        if (!this.#finished || performance.now() > this.#finished.until) {
            this.#finished = { jobs: new finished_js_1.Finished(this.api), until: performance.now() + FINISHED_AGE_MS };
        }
        return (await this.#finished.jobs.update()).dropped[state].has(status.id);
    }
    /** True if the queue's leader knows the job's letter, so that one request removes both. */
    async #isStoredDeath(status) {
        if (status.letter && status.diedOn === undefined)
            return true;
        return Boolean((await this.at(status, status.state === "dying" ? 15 : undefined))?.letter);
    }
    /** Ends the untracked letter of a job which is removed by now. */
    async #endLetter(status) {
        const letter = status.letter ?? (await this.#letterOf(status));
        if (letter)
            await (0, errors_js_1.unless)([404], this.api.call("POST", "/purge", JSON.stringify({ dead: true, letter })));
    }
    async #letterOf({ id }) {
        for await (const dead of this.letters())
            if (dead.id === id)
                return dead.letter;
        return undefined;
    }
}
exports.Store = Store;
/** BullMQ's id of the job at `place`. */
function idOf({ partition, offset }, record) {
    const headers = record?.headers ?? [];
    // Other producers may give ids that look like a number.
    const given = (0, options_js_1.labelOf)(headers)?.id ?? (0, headers_js_1.headerValue)(headers, "ottla-id")?.match(/^(?!\d+$)[^:]+$/)?.[0];
    return given ?? `${partition > 0 ? `${partition}:` : ""}${offset + 1}`;
}
/** Applies `change` to each item, a few at a time. */
async function inBatches(items, change) {
    const results = [];
    for (let start = 0; start < items.length; start += BATCH_ITEMS) {
        results.push(...(await Promise.all(items.slice(start, start + BATCH_ITEMS).map(change))));
    }
    return results;
}
/** The place in a node's id of a job. */
function placeOf(id) {
    const [, partition, offset] = id.split(":");
    return { partition: Number(partition), offset: Number(offset) };
}
function routeOf({ partition, offset }) {
    return `/jobs/${partition}/${offset}`;
}
/** Writes what a topic's name cannot have as `_xHEX_`, and so too what could be mistaken for that, or for `--`. */
function escaped(name) {
    return name.replace(/[^\w.-]|_(?=x[\da-f]+_)|^_(?=_)|-(?=-|$)/gu, (character) => `_x${character.codePointAt(0)?.toString(16)}_`);
}
