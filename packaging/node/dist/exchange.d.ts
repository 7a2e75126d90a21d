import { type Taker } from "./take.js";
import type * as wire from "./wire.js";
/** The end of one attempt. */
export interface Outcome {
    verdict: wire.Verdict;
    /** Called once the verdict is on disk. */
    onConfirmed(): void;
}
/** The worker, as its exchange sees it. No method throws or rejects. */
export interface Runner {
    /** The most jobs that may run now. */
    slots(): number;
    run(job: wire.TakenJob): Promise<Outcome>;
    onDrained(): void;
    onError(error: Error): void;
}
export declare class Exchange {
    #private;
    constructor(taker: Taker, runner: Runner);
    /** Sends what is due in the next turn of the event loop. The jobs that end until then share a request. */
    wake(): void;
    /** Resolves once no job is being taken, run or acknowledged. The runner must have no slots. */
    idle(): Promise<void>;
    /** Abandons all jobs. They are delivered again when their locks end. */
    stop(): void;
}
