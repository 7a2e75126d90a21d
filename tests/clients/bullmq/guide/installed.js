// Packs the package in FOLDER, and installs that file beside BullMQ in a temporary directory. It runs the patterns there on its
// backend, at the node at PORT.
//
//   installed.js FOLDER PORT
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const [folder, port] = process.argv.slice(2);
const cwd = mkdtempSync(join(tmpdir(), "ottla-guide-"));
try {
  cpSync(new URL("..", import.meta.url), cwd, { recursive: true, verbatimSymlinks: true });
  const packed = execFileSync("npm", ["pack", "--silent", resolve(folder)], { cwd, encoding: "utf8" }).trim();
  execFileSync("npm", ["install", "--offline", "--no-save", "--no-audit", "--no-fund", `./${packed}`], { cwd });
  execFileSync(process.execPath, ["guide/run.js", "backend", port], { cwd, stdio: "inherit" });
} finally {
  rmSync(cwd, { recursive: true });
}
