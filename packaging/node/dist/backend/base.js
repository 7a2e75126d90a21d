"use strict";
// A backend's names, and its life from the first request to `close`.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Base = void 0;
const node_events_1 = require("node:events");
const store_js_1 = require("../store/store.js");
const events_js_1 = require("./events.js");
const intake_js_1 = require("./intake.js");
const json_js_1 = require("./json.js");
const options_js_1 = require("./options.js");
class Base extends node_events_1.EventEmitter {
    qualifiedName;
    /** There are no keys to address. */
    keys = {};
    minimumBlockTimeout = 0.001;
    closing;
    owner;
    store;
    /** Present for a worker. */
    worker;
    /** Present for `QueueEvents`. */
    events;
    constructor(owner) {
        super();
        const { name, options, role, emitter, backendOptions, local } = owner;
        const settings = role === "worker" ? (0, options_js_1.workerSettings)(options) : undefined;
        this.owner = owner;
        this.store = new store_js_1.Store(name, options.prefix || undefined, backendOptions, settings?.setUp);
        this.qualifiedName = `${this.store.prefix}:${name}`;
        const report = (error) => void (this.store.api.cluster.isClosed || this.emit("error", error));
        this.worker = settings && { settings, intake: new intake_js_1.Intake(this.store, local, settings, report) };
        this.events = role === "events" ? new events_js_1.Events(this.store, emitter, options.lastEventId) : undefined;
    }
    async waitUntilReady() {
        await this.store.api.ready();
        await this.events?.ready();
    }
    close(force = false) {
        this.closing ??= this.#close(force);
        return this.closing;
    }
    disconnect() {
        return this.close(true);
    }
    /** `QueueEvents` calls it as it begins to run. */
    async setName() {
        this.events?.begin();
    }
    toKey(type) {
        return `${this.qualifiedName}:${type}`;
    }
    clientName(suffix = "") {
        return `${this.store.prefix}:${Buffer.from(this.store.name).toString("base64")}${suffix}`;
    }
    /** The job with this id, after any move that its processor in this process has asked for. */
    async find(jobId) {
        await Promise.all(this.owner.local.leases(this.store.api.topic, jobId).map((lease) => lease.settle()));
        return this.store.find(String(jobId));
    }
    async existing(jobId, command) {
        const status = await this.find(jobId);
        if (!status)
            throw (0, json_js_1.missingJob)(jobId, command);
        return status;
    }
    async #close(force) {
        await this.worker?.intake.close(force);
        await this.store.close();
        this.emit("close");
    }
}
exports.Base = Base;
