// Packs the package in FOLDER, installs that file in a temporary directory, and runs the patterns there on the node at PORT.
//
//   installed.js FOLDER PORT
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const [folder, port] = process.argv.slice(2);
const cwd = mkdtempSync(join(tmpdir(), "ottla-guide-"));
try {
  cpSync(new URL(".", import.meta.url), cwd, { recursive: true });
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  const packed = execFileSync("npm", ["pack", "--silent", resolve(folder)], { cwd, encoding: "utf8" }).trim();
  execFileSync("npm", ["install", "--offline", "--no-audit", "--no-fund", `./${packed}`], { cwd });
  execFileSync(process.execPath, ["run.js", "ottla", port], { cwd, stdio: "inherit" });
} finally {
  rmSync(cwd, { recursive: true });
}
