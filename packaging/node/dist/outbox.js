"use strict";
// Acknowledgements that can share a request. One is in flight at a time, and the others gather for the next.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Outbox = void 0;
const take_js_1 = require("./take.js");
/** The characters of reasons and results in a request. JSON takes up to six bytes for each, and a body has 256 KiB. */
const NOTES_LENGTH_MAX = 32 * 1024;
class Outbox {
    /** The requests in a row that have left acknowledgements in doubt. */
    failures = 0;
    /** True during a request with its entries, and during the pause after a failed one. */
    isBusy = false;
    #entries = [];
    /** The acknowledgements that are not settled, also those in flight. */
    get size() {
        return this.#entries.length;
    }
    push(entry) {
        this.#entries.push(entry);
    }
    /** The entries for a request that begins now. There are none while the outbox is busy. */
    next() {
        if (this.isBusy)
            return [];
        let length = 0;
        return this.#entries.slice(0, take_js_1.JOBS_MAX).filter(({ acknowledgement: { reason, result } }) => {
            length += (reason ?? result ?? "").length;
            return length <= NOTES_LENGTH_MAX;
        });
    }
    /** Settles the entries of `next` by their `errors`, and keeps those to retry. */
    settle(errors) {
        const now = performance.now();
        const inDoubt = [];
        for (const [index, entry] of this.#entries.splice(0, errors.length).entries()) {
            const error = errors[index];
            if (error?.retriable && now < entry.until)
                inDoubt.push(entry);
            else
                entry.settle(error);
        }
        this.#entries.push(...inDoubt);
        this.failures = inDoubt.length > 0 ? this.failures + 1 : 0;
    }
}
exports.Outbox = Outbox;
