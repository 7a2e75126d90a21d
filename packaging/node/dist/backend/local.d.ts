import type { Lease } from "./lease.js";
export declare class Local {
    #private;
    /** From the latest. */
    leases(topic: string, jobId: string): Lease[];
    add(topic: string, lease: Lease): void;
    remove(topic: string, lease: Lease): void;
    limit(topic: string, ms: number): void;
    /** The milliseconds for which the workers of `topic` take no job. */
    limitLeft(topic: string): number;
}
