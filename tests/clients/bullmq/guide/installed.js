// Packs the package in FOLDER, and installs that file beside BullMQ in a temporary directory. It runs the patterns there on both of its
// entry points for BullMQ, at the node at PORT.
//
//   installed.js FOLDER PORT
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const [folder, port] = process.argv.slice(2);
const cwd = mkdtempSync(join(tmpdir(), "ottla-guide-"));
try {
  cpSync(new URL("..", import.meta.url), cwd, { recursive: true, verbatimSymlinks: true });
  const packed = execFileSync("npm", ["pack", "--silent", resolve(folder)], { cwd, encoding: "utf8" }).trim();
  execFileSync("npm", ["install", "--offline", "--no-save", "--no-audit", "--no-fund", `./${packed}`], { cwd });
  const run = (command) => once(spawn(process.execPath, ["guide/run.js", command, port], { cwd, stdio: "inherit" }), "exit");
  const exits = await Promise.all(["backend", "ottla"].map(run));
  if (exits.some(([code]) => code !== 0)) process.exitCode = 1;
} finally {
  rmSync(cwd, { recursive: true });
}
