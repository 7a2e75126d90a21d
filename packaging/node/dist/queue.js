// `Queue`: adds jobs, and looks at them.
import { EventEmitter } from "node:events";
import { Adder } from "./adder.js";
import { checkOptions } from "./check.js";
import { rejection, unless } from "./errors.js";
import { Job, jobOfStatus } from "./job.js";
import { encodeJob, withDefaults } from "./job-options.js";
import { checkAvailable, listDeadJobs, listJobs, listSchedulers, slice } from "./lists.js";
import { BASE_OPTIONS, QueueApi } from "./queue-api.js";
import { decodeSchedule, encodeSchedule, scheduleRoute, } from "./scheduler.js";
const COUNTED = ["waiting", "active", "delayed", "failed"];
/** It emits no event, because each call reports its own errors. Programs for BullMQ may still listen for `error`. */
export class Queue extends EventEmitter {
    name;
    defaultJobOptions;
    #api;
    #adder;
    constructor(name, options = {}) {
        super();
        checkOptions("queue", options, [...BASE_OPTIONS, "defaultJobOptions"]);
        this.name = name;
        this.defaultJobOptions = options.defaultJobOptions ?? {};
        // Invalid defaults fail here, and not at the first job.
        encodeJob("", null, this.defaultJobOptions);
        this.#api = new QueueApi(name, options);
        this.#adder = new Adder(this.#api);
    }
    /** Resolves once the queue exists. Every other call waits for that too. */
    waitUntilReady() {
        return this.#api.ready();
    }
    /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
    async add(name, data, opts) {
        const [job] = await this.addBulk([{ name, data, opts }]);
        return job;
    }
    /** Adds the jobs in order. It is not atomic: if it rejects, some may have been added. */
    async addBulk(jobs) {
        const timestamp = Date.now();
        const contents = jobs.map(({ name, data, opts = {} }) => {
            return { name, data, opts: withDefaults(this.defaultJobOptions, opts), timestamp };
        });
        const added = await this.#adder.add(contents.map(({ name, data, opts }) => encodeJob(name, data, opts)));
        return contents.map((content, index) => {
            const job = new Job(this.#api, { ...content, id: added[index]?.id ?? undefined });
            job.duplicate = added[index]?.duplicate ?? undefined;
            return job;
        });
    }
    /** Resolves with `undefined` if there is no such job, or if it was removed. */
    async getJob(id) {
        const status = await unless([404], this.#api.call("GET", this.#api.jobRoute(id)));
        return status && status.state !== "cancelled" ? jobOfStatus(this.#api, status) : undefined;
    }
    /** Cancels a waiting or delayed job. Resolves with 1 if it will not run, and with 0 if it is active or has ended. */
    async remove(id) {
        const cancelled = await unless([404, 409], this.#api.call("POST", `${this.#api.jobRoute(id)}/cancel`));
        return cancelled ? 1 : 0;
    }
    /** The numbers of jobs in these `states`, by default in all. Completed jobs are not counted. */
    async getJobCounts(...states) {
        const unknown = states.find((state) => !COUNTED.includes(state));
        if (unknown)
            throw new TypeError(`ottla does not count "${unknown}" jobs: the states are ${COUNTED.join(", ")}`);
        const queue = await this.#api.call("GET", "");
        checkAvailable(queue.unavailable_partitions);
        const { waiting, active, delayed, retrying, dying, dead } = queue;
        const counts = { waiting, active, delayed: delayed + retrying, failed: dying + (dead ?? 0) };
        const chosen = states.length > 0 ? states : COUNTED;
        return Object.fromEntries(chosen.map((state) => [state, counts[state]]));
    }
    /** The waiting jobs from the index `start` to `end`, which is included. -1 means the last. */
    getWaiting(start = 0, end = -1) {
        return slice(listJobs(this.#api, "waiting"), start, end);
    }
    /** The same for the jobs that are not due yet. */
    getDelayed(start = 0, end = -1) {
        return slice(listJobs(this.#api, "delayed"), start, end);
    }
    /** The same for the dead jobs, from the newest. Their `timestamp` is the time of their failure. */
    getFailed(start = 0, end = -1) {
        return slice(listDeadJobs(this.#api), start, end);
    }
    /** Stops the delivery of jobs to all workers. Jobs can still be added. */
    async pause() {
        await this.#api.call("POST", "/pause");
    }
    async resume() {
        await this.#api.call("POST", "/resume");
    }
    async isPaused() {
        const { paused } = await this.#api.call("GET", "");
        if (paused === null)
            throw rejection(403, "isPaused needs the ACL DESCRIBE_CONFIGS on the group");
        return paused;
    }
    /** Creates or replaces a scheduler. The cluster adds its jobs, also while no program runs. */
    async upsertJobScheduler(id, repeat, template = {}) {
        const body = JSON.stringify(encodeSchedule(id, repeat, template, this.defaultJobOptions));
        return decodeSchedule(await this.#api.call("PUT", scheduleRoute(id), body));
    }
    /** Resolves with false if there was none. */
    async removeJobScheduler(id) {
        return (await unless([404], this.#api.call("DELETE", scheduleRoute(id)))) !== undefined;
    }
    /** The schedulers from the index `start` to `end`, in the order of their ids. */
    getJobSchedulers(start = 0, end = -1) {
        return slice(listSchedulers(this.#api), start, end);
    }
    /** Waits for the jobs that are being added, and closes the connections. */
    async close() {
        await this.#adder.flush();
        this.#api.cluster.close();
    }
}
