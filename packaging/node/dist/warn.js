"use strict";
// Warnings about what the package does otherwise than it was asked to.
Object.defineProperty(exports, "__esModule", { value: true });
exports.warnOnce = warnOnce;
const printed = new Set();
/** Emits each message once in a process. `node --disable-warning=CODE` silences it. */
function warnOnce(code, message) {
    if (printed.has(message))
        return;
    printed.add(message);
    process.emitWarning(message, { code });
}
