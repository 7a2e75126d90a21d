"use strict";
// What the queues and workers of one `ottlaBackend` share. Other processes do not see it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Local = void 0;
class Local {
    /** By topic and job. A job has two if it was delivered again while its first run goes on. */
    #leases = new Map();
    /** The end of each `rateLimit`, by topic. */
    #limits = new Map();
    /** From the latest. */
    leases(topic, jobId) {
        return this.#leases.get(`${topic}:${jobId}`) ?? [];
    }
    add(topic, lease) {
        this.#leases.set(`${topic}:${lease.jobId}`, [lease, ...this.leases(topic, lease.jobId)]);
    }
    remove(topic, lease) {
        const others = this.leases(topic, lease.jobId).filter((other) => other !== lease);
        if (others.length > 0)
            this.#leases.set(`${topic}:${lease.jobId}`, others);
        else
            this.#leases.delete(`${topic}:${lease.jobId}`);
    }
    limit(topic, ms) {
        if (ms > 0)
            this.#limits.set(topic, Date.now() + ms);
        else
            this.#limits.delete(topic);
    }
    /** The milliseconds for which the workers of `topic` take no job. */
    limitLeft(topic) {
        return Math.max(0, (this.#limits.get(topic) ?? 0) - Date.now());
    }
}
exports.Local = Local;
