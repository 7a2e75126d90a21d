// Emits events so that neither a listener that throws, nor the lack of one for errors, ends the process.
import { toError } from "./errors.js";
export class Reporter {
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
                this.#print(toError(thrown));
            else
                this.report(toError(thrown));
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
