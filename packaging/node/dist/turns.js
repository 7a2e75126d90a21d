"use strict";
// Limits the tasks that run at a time. The others wait in the order of their calls.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Turns = void 0;
class Turns {
    #free;
    #waiting = [];
    constructor(count) {
        this.#free = count;
    }
    async run(task) {
        if (this.#free > 0)
            this.#free--;
        else
            await new Promise((resolve) => this.#waiting.push(resolve));
        try {
            return await task();
        }
        finally {
            const next = this.#waiting.shift();
            if (next)
                next();
            else
                this.#free++;
        }
    }
}
exports.Turns = Turns;
