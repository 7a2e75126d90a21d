import { type Taker } from "./take.js";
import type * as wire from "./wire.js";
/** The end of one attempt. */
export interface Outcome {
    verdict: wire.Verdict;
    /** Called once the verdict is on disk. */
    onConfirmed(): void;
    /** Called instead if that is in doubt. By default the runner gets the error. */
    onUnconfirmed?(error: Error): void;
}
export declare const GIVEN_BACK: Outcome;
/** The worker, as its exchange sees it. No method throws or rejects. */
export interface Runner {
    /** The most jobs that may run now. */
    slots(): number;
    /** Resolves with nothing to leave the job to its lock. */
    run(job: wire.TakenJob): Promise<Outcome | undefined>;
    /** A take for jobs begins. Returns the milliseconds for which it waits, if it `mayWait`. */
    onTaking(mayWait: boolean): number;
    /** That take has ended, and its jobs have begun. The `count` is missing if it has failed. */
    onTaken(count: number | undefined): void;
    onError(error: Error): void;
}
export declare class Exchange {
    #private;
    constructor(taker: Taker, runner: Runner);
    /** Sends what is due in the next turn of the event loop. The jobs that end until then share a request. */
    wake(): void;
    /** Resolves once no job is being taken, run or acknowledged. The runner must have no slots. */
    idle(): Promise<void>;
    /** False once the lock on a running job is lost. */
    holds(job: wire.TakenJob): boolean;
    /** Abandons all jobs. They are delivered again when their locks end. */
    stop(): void;
}
