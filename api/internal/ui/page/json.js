// Reads payloads that are JSON.

const maxIndent = 20, maxDepth = 8, maxNumbers = 100;
const tokens = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[,:{}[\]]|[^\s,:{}[\]"]+/g;

/** @type {(text: string) => unknown} undefined if text is not JSON */
function parsed(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Indents JSON, and returns null for other text. It changes only white space: a parser would round large integers.
 * @param {string} text
 */
export function indented(text) {
  if (parsed(text) === undefined) return null;
  let depth = 0;
  const line = (step = 0) => "\n" + "  ".repeat(Math.min(depth += step, maxIndent));
  return (text.match(tokens) ?? []).map(token => token === "{" || token === "[" ? token + line(1)
    : token === "}" || token === "]" ? line(-1) + token
      : token === "," ? token + line() : token === ":" ? ": " : token).join("");
}

/**
 * The first numbers of a payload, by a name such as motor.rpm or phases[0]. A payload that is one number has the name "".
 * @param {string} text
 */
export function numbersIn(text) {
  /** @type {Map<string, number>} */
  const found = new Map();
  /** @type {(value: unknown, path: string, depth: number) => void} */
  const visit = (value, path, depth) => {
    const n = typeof value === "string" && /^\s*[-+]?\d+(\.\d+)?(e[-+]?\d+)?\s*$/i.test(value) ? Number(value) : value;
    if (typeof n === "number" && Number.isFinite(n)) found.set(path, n);
    if (typeof value !== "object" || !value || depth === maxDepth) return;
    for (const [key, inner] of Object.entries(value)) {
      if (found.size < maxNumbers) visit(inner, Array.isArray(value) ? `${path}[${key}]` : path ? `${path}.${key}` : key, depth + 1);
    }
  };
  visit(parsed(text) ?? text, "", 0);
  return found;
}
