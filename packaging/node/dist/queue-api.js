"use strict";
// The routes of one queue. The first call creates the queue if it is missing.
Object.defineProperty(exports, "__esModule", { value: true });
exports.QueueApi = void 0;
const node_util_1 = require("node:util");
const cluster_js_1 = require("./cluster.js");
const errors_js_1 = require("./errors.js");
const turns_js_1 = require("./turns.js");
const warn_js_1 = require("./warn.js");
const TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/;
/** The routes of one job or schedule, whose 404 does not show that the queue is missing. */
const ITEM_ROUTE = /^\/(job$|jobs\/|schedules\/)/;
/** Each call in flight needs a connection, and thousands of them would use up those of a node. */
const CALLS_MAX = 64;
/** The options by the settings that store them. */
const OPTION_NAMES = { order_by_key: "orderByKey", rate: "limiter", lock_ms: "lockDuration" };
class QueueApi {
    topic;
    cluster;
    /** Missing for the group that has the topic's name. */
    shareGroup;
    #settings;
    #turns = new turns_js_1.Turns(CALLS_MAX);
    #ready;
    constructor(name, { connection, shareGroup, orderByKey }, setUp = {}) {
        if (!TOPIC_NAME.test(name)) {
            throw new TypeError(`a queue's name has up to 249 letters, digits, ".", "_" and "-", unlike ${(0, node_util_1.inspect)(name)}`);
        }
        this.topic = name;
        this.cluster = new cluster_js_1.Cluster(connection);
        this.shareGroup = shareGroup === name ? undefined : shareGroup;
        this.#settings = { order_by_key: orderByKey, ...setUp };
    }
    /** Resolves once the queue is set up. After a failure, the next call begins again. */
    ready() {
        this.#ready ??= this.#setUp().catch((error) => {
            this.#ready = undefined;
            throw error;
        });
        return this.#ready;
    }
    /** Makes the next call look for the queue again. */
    forget() {
        this.#ready = undefined;
    }
    /** The path of a `route` below that of the queue. */
    path(route, query = {}) {
        const given = Object.entries({ group: this.shareGroup, ...query }).filter(([, value]) => value !== undefined);
        const search = given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join("&");
        return `/api/v1/queues/${this.topic}${route}${search && "?"}${search}`;
    }
    async call(method, route, body, query = {}) {
        const request = { method, path: this.path(route, query), body, waitMs: 1000 * Number(query.wait ?? 0) };
        // A call that waits on purpose must not hold up the others.
        const send = () => request.waitMs ? this.cluster.send(request) : this.#turns.run(() => this.cluster.send(request));
        await this.ready();
        try {
            return await send();
        }
        catch (error) {
            if (!(0, errors_js_1.hasStatus)(error, 404) || (method !== "PUT" && ITEM_ROUTE.test(route)))
                throw error;
            this.forget();
            await this.ready();
            return send();
        }
    }
    /** Changes the queue's settings. */
    async configure(settings) {
        await this.ready();
        await this.#put(settings);
    }
    /** Creates a missing queue, but fails with 409 if a plain topic of its name is in use. */
    #put(settings) {
        const body = JSON.stringify({ ...settings, convert: false });
        return this.cluster.send({ method: "PUT", path: this.path(""), body });
    }
    /** Changes nothing of an existing queue but the settings that the options name. */
    async #setUp() {
        const queue = await this.#describe();
        const { rate, ...wanted } = this.#settings;
        try {
            // A missing queue may have a rate too: its group can outlast the topic, or get one while the topic is created.
            const actual = queue && isSatisfied(wanted, queue.settings) ? queue : await this.#put(wanted);
            const { settings } = actual;
            if (rate && this.#shouldStore(rate, settings))
                await this.#put({ rate });
        }
        catch (error) {
            // A user who may only add or take jobs cannot see the queue or its settings, and has to trust them.
            if (!(0, errors_js_1.hasStatus)(error, 403) || queue?.settings)
                throw error;
            this.#warnOfUnstored(error);
        }
    }
    /** The queue, if it exists and this user may see it. */
    #describe() {
        return (0, errors_js_1.unless)([403, 404], this.cluster.send({ method: "GET", path: this.path("") }));
    }
    #warnOfUnstored(error) {
        for (const [setting, option] of Object.entries(OPTION_NAMES)) {
            if (this.#settings[setting] === undefined)
                continue;
            const effect = `the option ${option} has no effect unless the queue ${this.topic} has that setting already`;
            (0, warn_js_1.warnOnce)("OTTLA_SETTING_NOT_STORED", `${effect}, because this user may not store it: ${error.message}`);
        }
    }
    /** A queue has one rate, which may be an operator's. So a worker only lowers it, and warns if it asks for more. */
    #shouldStore(rate, actual) {
        if (!actual?.rate_max)
            return true;
        const window_ms = actual.rate_window_ms ?? 1000;
        const excess = rate.max * window_ms - actual.rate_max * rate.window_ms;
        if (excess > 0) {
            const limits = `its rate limit of ${actual.rate_max} in ${window_ms} ms, not the limiter of ${rate.max} in ${rate.window_ms} ms`;
            process.emitWarning(`the queue ${this.topic} keeps ${limits}; \`ottla queue create --rate\` raises it`);
        }
        return excess < 0;
    }
}
exports.QueueApi = QueueApi;
function isSatisfied({ order_by_key, lock_ms }, actual) {
    const hasOrder = order_by_key === undefined || order_by_key === actual?.order_by_key;
    return hasOrder && (lock_ms === undefined || lock_ms === actual?.lock_ms);
}
