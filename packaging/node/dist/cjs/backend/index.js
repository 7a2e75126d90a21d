"use strict";
// `ottla/bullmq-backend`: Ottla as the backend of BullMQ 6. It uses only BullMQ's types, so it works with any copy of it.
//
// The interface is wide, so each layer adds one subject to the one before: `base.ts`, `missing.ts`, `getters.ts`,
// `settings.ts`, `schedulers.ts`, `jobs.ts` and `backend.ts`. The stored formats are those of `../bullmq`.
Object.defineProperty(exports, "__esModule", { value: true });
exports.ottlaBackend = ottlaBackend;
const node_events_1 = require("node:events");
const connection_js_1 = require("../connection.js");
const backend_js_1 = require("./backend.js");
const local_js_1 = require("./local.js");
const missing_js_1 = require("./missing.js");
/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use `connection`, and leave their own option of that name unused.
 */
function ottlaBackend(connection) {
    // A wrong address fails here, and not at the first queue.
    (0, connection_js_1.parseConnection)(connection);
    const local = new local_js_1.Local();
    // BullMQ calls the factory as a method of the queue, unless an application has wrapped it.
    return function (name, options, { blocking = false, withBlockingConnection = false } = {}) {
        if (name === "")
            throw (0, missing_js_1.noFlows)("FlowProducer");
        const role = withBlockingConnection ? "worker" : blocking ? "events" : "queue";
        const emitter = this instanceof node_events_1.EventEmitter ? this : undefined;
        return new backend_js_1.Backend({ name, options, role, emitter, connection, local });
    };
}
