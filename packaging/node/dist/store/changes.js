"use strict";
// The difference between a job's original data and that of `updateData`. A note has too little room for large data.
Object.defineProperty(exports, "__esModule", { value: true });
exports.changesBetween = changesBetween;
exports.applyChanges = applyChanges;
/** Both values are parsed JSON. An array that has become shorter is replaced. */
function changesBetween(old, now, path = []) {
    if (old === now)
        return [];
    const isGrown = Array.isArray(old) && Array.isArray(now) && now.length >= old.length;
    if (!isGrown && !(isObject(old) && isObject(now)))
        return [[path, now]];
    const [before, after] = [new Map(Object.entries(old)), new Map(Object.entries(now))];
    const deleted = [...before.keys()].filter((key) => !after.has(key)).map((key) => [[...path, key]]);
    const changed = [...after].flatMap(([key, value]) => changesBetween(before.get(key), value, [...path, key]));
    const changes = [...deleted, ...changed];
    return JSON.stringify(changes).length < JSON.stringify(now).length ? changes : [[path, now]];
}
/** Changes `data` in place, and returns it or its replacement. */
function applyChanges(data, changes) {
    const root = { data };
    for (const [path, ...value] of structuredClone(changes)) {
        const keys = ["data", ...path];
        const key = keys.pop();
        const parent = keys.reduce(ownValue, root);
        // Retention may have deleted the original.
        if (typeof parent !== "object" || parent === null)
            continue;
        if (value.length === 0)
            delete parent[key];
        // An assignment to the key `__proto__` would set the prototype.
        else
            Object.defineProperty(parent, key, { value: value[0], writable: true, enumerable: true, configurable: true });
    }
    return root.data;
}
function ownValue(parent, key) {
    return Object.getOwnPropertyDescriptor(parent ?? {}, key)?.value;
}
function isObject(value) {
    return typeof value === "object" && value !== null && !Array.isArray(value) && !Buffer.isBuffer(value);
}
