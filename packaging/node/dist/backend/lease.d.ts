import type { Outcome } from "../exchange.js";
import type { HeldJob } from "../store/held-job.js";
import type * as wire from "../wire.js";
/** The worker's intake, as a lease sees it. */
export interface Lessor {
    /** False once the node's lock is lost. */
    holds(job: wire.TakenJob): boolean;
    /** Without an outcome, the job is left to the node's lock. */
    onEnd(outcome: Outcome | undefined): void;
    report(error: Error): void;
}
export declare class Lease {
    #private;
    readonly held: HeldJob;
    /** Resolves with false if the job must not run. The lease has ended then. */
    readonly begun: Promise<boolean>;
    /** Present once BullMQ has the job. */
    token: string | undefined;
    constructor(held: HeldJob, workerName: string | undefined, lessor: Lessor);
    get jobId(): string;
    /** True until BullMQ has said what becomes of the job. */
    get isOpen(): boolean;
    get takesNotes(): boolean;
    /** Returns false if the job is no longer held. */
    extend(ms: number): boolean;
    /** Abandons the job if it is overdue at two checks in a row. After a blocked event loop, BullMQ may still extend it. */
    check(): void;
    abandon(): void;
    /** Resolves once the verdict is on disk. The first call decides. */
    end(verdict: wire.Verdict | Promise<wire.Verdict>): Promise<void>;
    /** Delays the job at the next `settle`, or soon. Until then its processor can update it, as BullMQ's guide does. */
    postpone(until: number): void;
    /** Stores what `postpone` has put off, and resolves once no verdict is on its way. Never rejects. */
    settle(): Promise<void>;
}
