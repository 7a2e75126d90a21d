"use strict";
// `ottla/bullmq-backend`: Ottla as the backend of BullMQ 6. It uses only BullMQ's types, so it works with any copy of it.
//
//   backend/ ──► store/ ──► Adder ─────────────────────┐
//            └─► Exchange ──► Hold, Outbox ──► Taker ──┴─► QueueApi ──► Cluster ──► Endpoint
//                                                          (routes)     (retries)   (one node)
//
// BullMQ's interface is wide, so each layer of `backend/` adds one subject to the one before: `base.ts`, `missing.ts`,
// `getters.ts`, `settings.ts`, `schedulers.ts`, `jobs.ts` and `backend.ts`.
//
// BullMQ knows more of a job than a node does. `store/options.ts` keeps the rest in a header, and `store/notes.ts` in the
// reason, the result and the progress.
Object.defineProperty(exports, "__esModule", { value: true });
exports.RequestError = void 0;
exports.ottlaBackend = ottlaBackend;
const node_events_1 = require("node:events");
const backend_js_1 = require("./backend/backend.js");
const local_js_1 = require("./backend/local.js");
const missing_js_1 = require("./backend/missing.js");
const check_js_1 = require("./check.js");
const connection_js_1 = require("./connection.js");
var errors_js_1 = require("./errors.js");
Object.defineProperty(exports, "RequestError", { enumerable: true, get: function () { return errors_js_1.RequestError; } });
/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use these `options`, and leave their own `connection` unused.
 */
function ottlaBackend(options = {}) {
    // Wrong options fail here, and not at the first queue.
    const { orderByKey, shareGroup, ...connection } = checked(options);
    (0, connection_js_1.parseConnection)(connection);
    const backendOptions = { connection, orderByKey, shareGroup: (0, check_js_1.optional)(shareGroup, (it) => (0, check_js_1.text)("shareGroup", it)) };
    const local = new local_js_1.Local();
    // BullMQ calls the factory as a method of the queue, unless an application has wrapped it.
    return function (name, options, { blocking = false, withBlockingConnection = false } = {}) {
        if (name === "")
            throw (0, missing_js_1.noFlows)("FlowProducer");
        const role = withBlockingConnection ? "worker" : blocking ? "events" : "queue";
        const emitter = this instanceof node_events_1.EventEmitter ? this : undefined;
        return new backend_js_1.Backend({ name, options, role, emitter, backendOptions, local });
    };
}
function checked(options) {
    if (typeof options === "object" && options !== null && "duplicate" in options) {
        throw new TypeError("ottlaBackend takes an object such as { host, port }, not a Redis client");
    }
    (0, check_js_1.checkOptions)("backend", options, [...connection_js_1.CONNECTION_OPTIONS, "orderByKey", "shareGroup"]);
    // The text "false" of an environment variable would switch the order on.
    if (typeof (options.orderByKey ?? false) !== "boolean")
        throw new TypeError("orderByKey must be true or false");
    return options;
}
