"use strict";
// What `Queue`, `Worker` and `QueueEvents` share.
Object.defineProperty(exports, "__esModule", { value: true });
exports.QueueBase = exports.DEFAULT_PREFIX = exports.BASE_OPTIONS = void 0;
const node_events_1 = require("node:events");
const unsupported_js_1 = require("./unsupported.js");
/** The last three only tune BullMQ's use of Redis. */
exports.BASE_OPTIONS = [
    "connection",
    "prefix",
    "orderByKey",
    "sharedConnection",
    "skipVersionCheck",
    "skipWaitingForReady",
];
exports.DEFAULT_PREFIX = "bull";
class QueueBase extends node_events_1.EventEmitter {
    name;
    /** `PREFIX:NAME`. */
    qualifiedName;
    /** Present once `close` was called. */
    closing;
    /** A listener for one of the `missing` events would wait for ever, so adding it throws. */
    constructor(name, { prefix = exports.DEFAULT_PREFIX }, missing) {
        super();
        this.name = name;
        this.qualifiedName = `${prefix}:${name}`;
        this.on("newListener", (event) => {
            if (!missing.includes(event))
                return;
            throw (0, unsupported_js_1.unsupported)(`the event "${event}" of ${this.constructor.name}`, "the README lists the events");
        });
    }
    disconnect() {
        return this.close();
    }
}
exports.QueueBase = QueueBase;
(0, unsupported_js_1.refuse)(QueueBase.prototype, "Queue", { getBackend: "there is no Redis behind the queue" });
(0, unsupported_js_1.refuse)(QueueBase.prototype, "Queue", unsupported_js_1.BASE_PROPERTIES, "get");
