/** Throws unless `options` is an object with only `known` options. One that is `undefined` counts as absent. */
export declare function checkOptions(what: string, options: unknown, known: readonly string[]): void;
export declare function integer(name: string, value: unknown, min: number, max?: number): number;
/** Replaces halves of surrogate pairs. They are not UTF-8, so a node would reject the whole request. */
export declare function text(name: string, value: unknown): string;
/** Applies `check` to a value that is given. */
export declare function optional<T, U>(value: T | undefined, check: (value: T) => U): U | undefined;
