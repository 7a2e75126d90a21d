/** Emits each message once in a process. `node --disable-warning=CODE` silences it. */
export declare function warnOnce(code: `OTTLA_${string}`, message: string): void;
