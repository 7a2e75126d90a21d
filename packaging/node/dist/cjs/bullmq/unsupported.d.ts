export declare const FLOWS = "there are no flows; add the next job from the processor";
export declare const KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
export declare const REPLACE = "a stored job does not change; remove it, and add it again";
/** Hints by the names to which they apply, with spaces between them. */
type Hints = Record<string, string>;
export declare const QUEUE_MEMBERS: Hints;
export declare const WORKER_MEMBERS: Hints;
export declare const JOB_MEMBERS: Hints;
export declare const JOB_STATICS: Hints;
export declare const BASE_PROPERTIES: Hints;
export declare function unsupported(what: string, hint: string): TypeError;
export declare function warnOfLogs(): void;
export declare function warnOfMetrics(): void;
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
/** Minutes, for the option `metrics`. */
export declare const MetricsTime: {
    readonly ONE_MINUTE: 1;
    readonly FIVE_MINUTES: 5;
    readonly FIFTEEN_MINUTES: 15;
    readonly THIRTY_MINUTES: 30;
    readonly ONE_HOUR: 60;
    readonly ONE_WEEK: number;
    readonly TWO_WEEKS: number;
    readonly ONE_MONTH: number;
};
export {};
