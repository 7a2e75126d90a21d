/** The processor has called `job.moveToDelayed`. */
export declare class DelayedError extends Error {
    name: string;
}
/** The processor has called `job.moveToWait`. */
export declare class WaitingError extends Error {
    name: string;
}
/** The job waits again, and has not used an attempt. */
export declare class RateLimitError extends Error {
    name: string;
}
/** It can be imported, but `job.moveToWaitingChildren` throws. */
export declare class WaitingChildrenError extends Error {
    name: string;
}
