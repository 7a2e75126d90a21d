// Compiles the entry points into `dist`, or into the folder after `--outDir`.
//
// `ottla` is an ES module. The others are CommonJS, which Jest needs; `import` gets the same classes from them.

import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";

const { outDir = "dist" } = parseArgs({ options: { outDir: { type: "string" } } }).values;
const compile = (project, folder) => execFileSync("tsc", ["-p", project, "--outDir", folder], { stdio: "inherit" });

if (outDir === "dist") rmSync(outDir, { recursive: true, force: true });
compile("tsconfig.json", outDir);
compile("tsconfig.bullmq.json", `${outDir}/cjs`);
writeFileSync(`${outDir}/cjs/package.json`, '{ "type": "commonjs" }\n');
