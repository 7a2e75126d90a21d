export declare class Handover<Item> {
    #private;
    /** Keeps `item` until the event loop's next turn, after which it may be outdated. */
    put(id: string, item: Item): void;
    take(id: string): Item | undefined;
}
