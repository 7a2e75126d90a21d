/** Hints by the names to which they apply, with spaces between them. */
type Hints = Record<string, string>;
export declare const QUEUE_MEMBERS: Hints;
export declare const WORKER_MEMBERS: Hints;
export declare const JOB_MEMBERS: Hints;
export declare const JOB_STATICS: Hints;
export declare const BASE_PROPERTIES: Hints;
export declare function unsupported(what: string, hint: string): TypeError;
/** Throws unless `options` has only `known` ones. */
export declare function checkKnown(what: string, options: unknown, known: readonly string[]): void;
/** Gives `target` a method, or a property, that throws for each name of `hints`. */
export declare function refuse(target: object, owner: string, hints: Hints, kind?: "value" | "get"): void;
/** It can be imported, as frameworks do, but not constructed. */
export declare class FlowProducer {
    constructor(..._: unknown[]);
}
export declare class QueueEventsProducer {
    constructor(..._: unknown[]);
}
export declare const MetricsTime: Record<string, number>;
export {};
