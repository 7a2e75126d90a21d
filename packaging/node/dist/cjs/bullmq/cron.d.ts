/** The first time after `time` that matches `pattern` in `zone`, if there is one. Throws for `L`, `W` and `#`. */
export declare function tickAfter(pattern: string, zone: string, time: number): number | undefined;
