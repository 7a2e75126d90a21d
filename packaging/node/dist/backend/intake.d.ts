import type { Store } from "../store/store.js";
import { Lease } from "./lease.js";
import type { Local } from "./local.js";
import type { WorkerSettings } from "./options.js";
/** `unknown` follows a failure, or a take whose jobs others have fetched. */
export type Supply = "some" | "none" | "unknown" | "interrupted";
export declare class Intake {
    #private;
    constructor(store: Store, local: Local, settings: WorkerSettings, report: (error: Error) => void);
    /** Resolves once a job can be fetched or a take has ended. With `waitMs`, an empty take ends it only after that time. */
    demand(waitMs?: number): Promise<Supply>;
    /** Hands the next job that was taken to the holder of `token`. */
    fetch(token: string): Promise<Lease | undefined>;
    /** The processor with this token has ended. */
    settle(token: string): void;
    /** Ends all demands, and hangs up on a waiting take. */
    interrupt(): void;
    /** Waits for the verdicts that are on their way, unless `force`. Jobs without one are left to their locks. */
    close(force: boolean): Promise<void>;
}
