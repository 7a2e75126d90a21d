export declare const FLOWS = "there are no flows; add the next job from the processor";
export declare const KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
export declare const REPLACE = "a stored job does not change; remove it, and add it again";
export declare function unsupported(what: string, hint: string): TypeError;
export declare function warnOfLogs(): void;
export declare function warnOfMetrics(): void;
