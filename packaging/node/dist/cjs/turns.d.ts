export declare class Turns {
    #private;
    constructor(count: number);
    run<T>(task: () => Promise<T>): Promise<T>;
}
