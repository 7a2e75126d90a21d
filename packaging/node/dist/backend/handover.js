"use strict";
// BullMQ gets a list as ids, and then asks for each item at once. This keeps the items from the first call for the others.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Handover = void 0;
class Handover {
    #items = new Map();
    /** Keeps `item` until the event loop's next turn, after which it may be outdated. */
    put(id, item) {
        if (this.#items.size === 0)
            setImmediate(() => this.#items.clear());
        this.#items.set(id, item);
    }
    take(id) {
        const item = this.#items.get(id);
        this.#items.delete(id);
        return item;
    }
}
exports.Handover = Handover;
