/** A path of keys with its new value, or without one if the last key is deleted. */
export type Change = [path: string[], value?: unknown];
/** Both values are parsed JSON. An array that has become shorter is replaced. */
export declare function changesBetween(old: unknown, now: unknown, path?: string[]): Change[];
/** Changes `data` in place, and returns it or its replacement. */
export declare function applyChanges(data: unknown, changes: Change[]): unknown;
