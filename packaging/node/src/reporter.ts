// Emits events so that neither a listener that throws, nor the lack of one for errors, ends the process.

import type { EventEmitter } from "node:events";

import { toError } from "./errors.js";

export class Reporter {
  readonly #emitter: EventEmitter;
  readonly #subject: string;
  #lastPrinted = "";

  constructor(emitter: EventEmitter, subject: string) {
    this.#emitter = emitter;
    this.#subject = subject;
  }

  notify(event: string, ...values: unknown[]): void {
    try {
      this.#emitter.emit(event, ...values);
    } catch (thrown) {
      if (event === "error") this.#print(toError(thrown));
      else this.report(toError(thrown));
    }
  }

  report(error: Error): void {
    if (this.#emitter.listenerCount("error") > 0) this.notify("error", error);
    else this.#print(error);
  }

  #print({ message }: Error): void {
    if (message !== this.#lastPrinted) console.error(`ottla: ${this.#subject}: ${message}`);
    this.#lastPrinted = message;
  }
}
