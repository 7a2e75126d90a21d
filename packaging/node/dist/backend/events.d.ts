import type { EventEmitter } from "node:events";
import type { Store } from "../store/store.js";
type Entry = [id: string, fields: string[]];
export declare class Events {
    #private;
    constructor(store: Store, emitter: EventEmitter | undefined, lastEventId?: string);
    begin(): void;
    /** Resolves once a `QueueEvents` that runs would miss no later event. */
    ready(): Promise<void>;
    read(): Promise<Entry[]>;
}
export {};
