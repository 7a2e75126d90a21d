// The errors with which a processor says that its job has not failed.

/** The processor has called `job.moveToDelayed`. */
export class DelayedError extends Error {
  override name = "DelayedError";
}

/** The processor has called `job.moveToWait`. */
export class WaitingError extends Error {
  override name = "WaitingError";
}

/** The job waits again, and has not used an attempt. */
export class RateLimitError extends Error {
  override name = "RateLimitError";
}

/** It can be imported, but `job.moveToWaitingChildren` throws. */
export class WaitingChildrenError extends Error {
  override name = "WaitingChildrenError";
}
