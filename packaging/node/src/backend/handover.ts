// BullMQ gets a list as ids, and then asks for each item at once. This keeps the items from the first call for the others.

export class Handover<Item> {
  readonly #items = new Map<string, Item>();

  /** Keeps `item` until the event loop's next turn, after which it may be outdated. */
  put(id: string, item: Item): void {
    if (this.#items.size === 0) setImmediate(() => this.#items.clear());
    this.#items.set(id, item);
  }

  take(id: string): Item | undefined {
    const item = this.#items.get(id);
    this.#items.delete(id);
    return item;
  }
}
