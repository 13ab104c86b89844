// Runs ESLint on new JavaScript and the TypeScript checker (checkJs) on new JavaScript that is not a test.
// "New" means added after the commit given as the argument. Run it in the root of the checkout.

import { execFileSync } from "node:child_process";
import path from "node:path";

import js from "@eslint/js";
import { ESLint } from "eslint";
import globals from "globals";
import ts from "typescript";

/** @typedef {{file: string, line: number, text: string}} Finding */

const patterns = ["*.js", "*.mjs", "*.cjs"];

/**
 * @param {string[]} args
 * @returns {string[]} the lines that git prints
 */
function git(...args) {
  return execFileSync("git", args, { encoding: "utf8", maxBuffer: 1 << 28 }).split("\n").filter(Boolean);
}

/**
 * Git's detection of renames would miss a file that has changed much.
 * @param {string} file
 * @returns {string} the path of the file in the commit that new code is measured from
 */
function earlierPath(file) {
  return file.replace(/^api\/internal\/ui\//, "api/ui/");
}

/**
 * @param {string} since
 * @param {string} file a file that exists in that commit
 * @returns {(line: number) => boolean} whether a line of the file is new
 */
function addedLines(since, file) {
  const hunks = git("diff", "-U0", `${since}:${earlierPath(file)}`, file).flatMap((line) => {
    const m = /^@@ -\S+ \+(\d+)(?:,(\d+))? @@/.exec(line);
    return m ? [{ first: Number(m[1]), count: Number(m[2] ?? 1) }] : [];
  });
  return (line) => hunks.some((h) => line >= h.first && line < h.first + h.count);
}

/**
 * @param {string[]} files
 * @returns {Promise<Finding[]>}
 */
async function lint(files) {
  const eslint = new ESLint({
    overrideConfigFile: true,
    overrideConfig: [
      js.configs.recommended,
      { files: ["api/internal/ui/**", "integration/**"], languageOptions: { globals: globals.browser } },
      { ignores: ["api/internal/ui/**"], languageOptions: { globals: globals.node } },
    ],
  });
  const results = files.length > 0 ? await eslint.lintFiles(files) : [];
  return results.flatMap((result) => result.messages.map((m) => ({
    file: path.relative(".", result.filePath), line: m.line, text: `${m.message} (${m.ruleId ?? "eslint"})`,
  })));
}

/**
 * Older files that these import are read for their types, but not judged.
 * @param {string[]} files
 * @returns {Finding[]}
 */
function typeCheck(files) {
  const program = ts.createProgram(files, {
    allowJs: true, checkJs: true, noEmit: true, strict: true, skipLibCheck: true,
    target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext, moduleResolution: ts.ModuleResolutionKind.Bundler,
    typeRoots: [".ci/javascript/node_modules/@types"], types: ["node"],
  });
  return files.flatMap((file) => {
    const source = program.getSourceFile(file);
    return ts.getPreEmitDiagnostics(program, source).map((d) => ({
      file,
      line: (source?.getLineAndCharacterOfPosition(d.start ?? 0).line ?? 0) + 1,
      text: `${ts.flattenDiagnosticMessageText(d.messageText, " ")} (TS${d.code})`,
    }));
  });
}

const since = process.argv[2];
const earlier = new Set(git("ls-tree", "-r", "--name-only", since));
const files = git("ls-files", "--cached", "--others", "--exclude-standard", "--", ...patterns);
const added = files.filter((file) => !earlier.has(earlierPath(file)));
const changed = files.filter((file) => earlier.has(earlierPath(file)));
const isNew = new Map(changed.map((file) => [file, addedLines(since, file)]));

// The types of a changed line in an older file depend on the untyped code around it, so only ESLint judges it.
const findings = [
  ...(await lint([...added, ...changed])).filter((f) => isNew.get(f.file)?.(f.line) ?? true),
  ...typeCheck(added.filter((file) => !file.startsWith("integration/"))),
];
for (const f of findings) {
  console.log(`${f.file}:${f.line}: ${f.text}`);
}
console.log(`${added.length} new and ${changed.length} older JavaScript files, ${findings.length} findings`);
process.exitCode = findings.length > 0 ? 1 : 0;
