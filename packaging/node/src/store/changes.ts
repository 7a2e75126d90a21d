// The difference between a job's original data and that of `updateData`. A note has too little room for large data.

/** A path of keys with its new value, or without one if the last key is deleted. */
export type Change = [path: string[], value?: unknown];

type Container = Record<string, unknown>;

/** Both values are parsed JSON. An array that has become shorter is replaced. */
export function changesBetween(old: unknown, now: unknown, path: string[] = []): Change[] {
  if (old === now) return [];
  const isGrown = Array.isArray(old) && Array.isArray(now) && now.length >= old.length;
  if (!isGrown && !(isObject(old) && isObject(now))) return [[path, now]];
  const [before, after] = [new Map(Object.entries(old as Container)), new Map(Object.entries(now as Container))];
  const deleted = [...before.keys()].filter((key) => !after.has(key)).map((key): Change => [[...path, key]]);
  const changed = [...after].flatMap(([key, value]) => changesBetween(before.get(key), value, [...path, key]));
  const changes = [...deleted, ...changed];
  return JSON.stringify(changes).length < JSON.stringify(now).length ? changes : [[path, now]];
}

/** Changes `data` in place, and returns it or its replacement. */
export function applyChanges(data: unknown, changes: Change[]): unknown {
  const root = { data };
  for (const [path, ...value] of structuredClone(changes)) {
    const keys = ["data", ...path];
    const key = keys.pop() as string;
    const parent = keys.reduce(ownValue, root);
    // Retention may have deleted the original.
    if (typeof parent !== "object" || parent === null) continue;
    if (value.length === 0) delete (parent as Container)[key];
    // An assignment to the key `__proto__` would set the prototype.
    else Object.defineProperty(parent, key, { value: value[0], writable: true, enumerable: true, configurable: true });
  }
  return root.data;
}

function ownValue(parent: unknown, key: string): unknown {
  return Object.getOwnPropertyDescriptor(parent ?? {}, key)?.value;
}

function isObject(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !Buffer.isBuffer(value);
}
