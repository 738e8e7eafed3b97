const maxIndent = 32;

/** @param {API.Payload} payload */
export function bytesOf(payload) {
  if (payload.encoding === "utf8") return new TextEncoder().encode(payload.data);
  return Uint8Array.from(atob(payload.data), (c) => c.charCodeAt(0));
}

/** @param {API.Payload} payload */
export const textOf = (payload) => (payload.encoding === "utf8" ? payload.data : new TextDecoder().decode(bytesOf(payload)));

/** @param {Uint8Array} data */
export const hex = (data) => Array.from(data, (b) => b.toString(16).padStart(2, "0")).join(" ");

/** @type {(data: Uint8Array, rowBytes: number) => string} */
export function hexDump(data, rowBytes) {
  const lines = [];
  for (let at = 0; at < data.length; at += rowBytes) {
    const row = data.subarray(at, at + rowBytes);
    const ascii = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    lines.push(`${at.toString(16).padStart(rowBytes / 2, "0")}  ${hex(row).padEnd(3 * rowBytes - 1)}  ${ascii}`);
  }
  return lines.join("\n");
}

/** @param {string} text */
export function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Splits JSON, which may be truncated, into indented tokens. JSON.stringify would round 64-bit integers,
 * reorder keys and drop duplicate ones.
 * @param {string} json
 * @returns {{kind: "key" | "string" | "literal" | "syntax", text: string}[]}
 */
export function indentJSON(json) {
  const tokens = json.match(/"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g) ?? [];
  let depth = 0;
  const newline = (change = 0) => `\n${"  ".repeat(Math.max(0, Math.min((depth += change), maxIndent)))}`;
  return tokens.map((text, i) => {
    if (text === "{" || text === "[") return { kind: "syntax", text: text + newline(1) };
    if (text === "}" || text === "]") return { kind: "syntax", text: newline(-1) + text };
    if (text === ",") return { kind: "syntax", text: text + newline() };
    if (text === ":") return { kind: "syntax", text: ": " };
    if (text.startsWith('"')) return { kind: tokens[i + 1] === ":" ? "key" : "string", text };
    return { kind: "literal", text };
  });
}
