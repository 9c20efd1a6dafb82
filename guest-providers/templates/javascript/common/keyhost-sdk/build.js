/**
 * Runs componentize-qjs with the given arguments, and works around one of its limits.
 *
 * While it initializes the component, componentize-qjs supplies real WASI streams but a
 * placeholder for wasi:http, and refuses the mismatch. So the build gives wasi:http and its streams
 * a version that it does not know, and restores the real one in the component's imports.
 *
 * Usage: node build.js COMPONENTIZE_QJS OUTPUT ARGUMENT...
 */

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const WIT = "build/wit";
const REAL_VERSION = "0.2.0";
// Of the same length, so that no section changes its size.
const UNKNOWN_VERSION = "9.9.9";

// The binary format of a component.
const HEADER_SIZE = 8;
const IMPORT_SECTION = 10;

/** @type {(text: string, from: string, to: string) => string} */
function changeVersion(text, from, to) {
  const name = /(wasi:(?:io|http)(?:\/[a-z-]+)?@)(\d\.\d\.\d)/g;
  return text.replace(name, (all, prefix, version) => (version === from ? prefix + to : all));
}

/** @type {(component: Buffer) => void} */
function restoreImports(component) {
  for (let offset = HEADER_SIZE; offset < component.length; ) {
    const id = component[offset++];
    // The section's size is in LEB128.
    let size = 0;
    for (let shift = 0, byte = 0x80; byte & 0x80; shift += 7) {
      byte = component[offset++];
      size += (byte & 0x7f) * 2 ** shift;
    }
    if (id === IMPORT_SECTION) {
      const imports = component.toString("latin1", offset, offset + size);
      component.write(changeVersion(imports, UNKNOWN_VERSION, REAL_VERSION), offset, "latin1");
    }
    offset += size;
  }
}

/**
 * The type of WIT's 64-bit integers, which changed in componentize-qjs 0.5.0.
 * @type {(program: string) => string}
 */
function integerType(program) {
  const manifest = join(program, "../../componentize-qjs/package.json");
  const [major, minor] = JSON.parse(readFileSync(manifest, "utf8")).version.split(".").map(Number);
  return major === 0 && minor < 5 ? "Number" : "BigInt";
}

/**
 * componentize-qjs takes an interface that the world lacks for a missing file.
 * @type {(errors: string) => string}
 */
function explain(errors) {
  const [, name, file] = /Error resolving module '((?:keyhost|wasi):[^']*)' from '\/?([^']*)'/.exec(errors) ?? [];
  if (!name) return errors;
  return `error: ${file} imports ${name}, but wit/project.wit does not
help: uncomment the imports of that grant in wit/project.wit, or correct the module's name
`;
}

const [program, output, ...options] = process.argv.slice(2);

rmSync(WIT, { recursive: true, force: true });
for (const source of ["keyhost-sdk/wit", "wit"]) cpSync(source, WIT, { recursive: true });
for (const name of ["project.wit", "deps/io/io.wit", "deps/http/http.wit"]) {
  const file = `${WIT}/${name}`;
  if (!existsSync(file)) continue;
  writeFileSync(file, changeVersion(readFileSync(file, "utf8"), REAL_VERSION, UNKNOWN_VERSION));
}
writeFileSync(
  "build/options.js",
  `export const hasClock = ${!options.includes("--stub-wasi")};
export const toU64 = ${integerType(program)};
`,
);

const build = spawnSync(program, ["--wit", WIT, "--output", output, ...options], {
  stdio: ["inherit", "inherit", "pipe"],
  encoding: "utf8",
});
if (build.error) throw build.error;
process.stderr.write(explain(build.stderr));
if (build.signal) throw new Error(`componentize-qjs was killed by ${build.signal}`);
if (build.status !== 0) process.exit(build.status);

const component = readFileSync(output);
restoreImports(component);
writeFileSync(output, component);
