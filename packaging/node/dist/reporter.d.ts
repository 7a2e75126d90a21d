import type { EventEmitter } from "node:events";
export declare class Reporter {
    #private;
    constructor(emitter: EventEmitter, subject: string);
    notify(event: string, ...values: unknown[]): void;
    report(error: Error): void;
}
