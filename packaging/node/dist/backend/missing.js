"use strict";
// The operations that Ottla lacks. A change throws, unless it is harmless to skip. A read finds nothing, as dashboards expect.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Missing = void 0;
exports.noFlows = noFlows;
const unsupported_js_1 = require("../store/unsupported.js");
const base_js_1 = require("./base.js");
/** The properties by which callers tell a promise, and the client of a Redis cluster. */
const PROBED = ["then", "toJSON", "nodes", "isCluster"];
/** The reply to `INFO`. Bull Board's page crashes without these numbers. */
const INFO = [
    "redis_version:Ottla",
    ...["tcp_port", "uptime_in_seconds", "connected_clients", "blocked_clients"].map((field) => `${field}:0`),
    ...["total_system_memory", "used_memory", "used_memory_peak", "mem_fragmentation_ratio"].map((field) => `${field}:0`),
].join("\r\n");
function noFlows(what) {
    return (0, unsupported_js_1.unsupported)(what, unsupported_js_1.FLOWS);
}
class Missing extends base_js_1.Base {
    /** In place of the Redis client. Dashboards call `info`, and any other command throws. */
    get client() {
        const get = (_, name) => {
            if (name === "info")
                return async () => INFO;
            if (typeof name === "symbol" || PROBED.includes(name))
                return undefined;
            return () => {
                throw (0, unsupported_js_1.unsupported)(`the Redis command ${name}`, "there is no Redis behind the queue; use a client of your own");
            };
        };
        return Promise.resolve(new Proxy({}, { get }));
    }
    forQueue(name, prefix = this.store.prefix) {
        // A dashboard looks for the flow of each job that it shows.
        if (name === this.store.name && prefix === this.store.prefix)
            return this;
        throw noFlows("FlowProducer");
    }
    parseNodeKey() {
        throw noFlows("getFlow");
    }
    async addFlow() {
        throw noFlows("FlowProducer");
    }
    async moveToWaitingChildren() {
        throw noFlows("moveToWaitingChildren");
    }
    async removeChildDependency() {
        throw noFlows("removeChildDependency");
    }
    async removeUnprocessedChildren() { }
    async getDependencyCounts(_jobId, types) {
        return types.map(() => 0);
    }
    async getDependencies() {
        return { processed: {}, unprocessed: [], ignored: {}, failed: [] };
    }
    async getProcessedChildrenValues() {
        return {};
    }
    async getIgnoredChildrenFailures() {
        return {};
    }
    async paginate() {
        return { cursor: "0", items: [], total: 0, jobs: [] };
    }
    async changeDelay() {
        throw (0, unsupported_js_1.unsupported)("changeDelay", unsupported_js_1.REPLACE);
    }
    async changePriority() {
        throw (0, unsupported_js_1.unsupported)("changePriority", unsupported_js_1.REPLACE);
    }
    async removeDeduplicationKey() {
        throw (0, unsupported_js_1.unsupported)("removeDeduplicationKey", unsupported_js_1.KEYS);
    }
    async deleteDeduplicationKey() {
        throw (0, unsupported_js_1.unsupported)("removeDeduplicationKey", unsupported_js_1.KEYS);
    }
    async publishEvent() {
        throw (0, unsupported_js_1.unsupported)("QueueEventsProducer", "write custom events to a topic");
    }
    async addLog() {
        (0, unsupported_js_1.warnOfLogs)();
        return 0;
    }
    async clearLogs() { }
    async getJobLogs() {
        return { logs: [], count: 0 };
    }
    async getMetrics() {
        (0, unsupported_js_1.warnOfMetrics)();
        return [[], [], 0];
    }
    // A node leaves nothing behind for these three to tidy up.
    async trimEvents() {
        return 0;
    }
    async removeOrphanedJobs() {
        return 0;
    }
    async removeDeprecatedPriorityKey() {
        return 0;
    }
}
exports.Missing = Missing;
