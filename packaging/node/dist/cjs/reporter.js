"use strict";
// Emits events so that neither a listener that throws, nor the lack of one for errors, ends the process.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Reporter = void 0;
const errors_js_1 = require("./errors.js");
class Reporter {
    #emitter;
    #subject;
    #lastPrinted = "";
    constructor(emitter, subject) {
        this.#emitter = emitter;
        this.#subject = subject;
    }
    notify(event, ...values) {
        try {
            this.#emitter.emit(event, ...values);
        }
        catch (thrown) {
            if (event === "error")
                this.#print((0, errors_js_1.toError)(thrown));
            else
                this.report((0, errors_js_1.toError)(thrown));
        }
    }
    report(error) {
        if (this.#emitter.listenerCount("error") > 0)
            this.notify("error", error);
        else
            this.#print(error);
    }
    #print({ message }) {
        if (message !== this.#lastPrinted)
            console.error(`ottla: ${this.#subject}: ${message}`);
        this.#lastPrinted = message;
    }
}
exports.Reporter = Reporter;
