/** @typedef {{change: "same" | "removed" | "added", text: string}} DiffLine */

/** Bounds time and memory. Beyond it, everything between the first and the last difference counts as replaced. */
const maxTableCells = 4_000_000;

/** @type {(change: DiffLine["change"], lines: string[]) => DiffLine[]} */
const mark = (change, lines) => lines.map((text) => ({ change, text }));

/**
 * Returns the lines of both texts, with those of a longest common subsequence marked as the same.
 * @param {string[]} before
 * @param {string[]} after
 */
export function diffLines(before, after) {
  const shortest = Math.min(before.length, after.length);
  let head = 0;
  while (head < shortest && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < shortest - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const middle = diffByTable(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  return mark("same", before.slice(0, head)).concat(middle, mark("same", before.slice(before.length - tail)));
}

/** @type {(a: string[], b: string[]) => DiffLine[]} */
function diffByTable(a, b) {
  if (a.length * b.length > maxTableCells) return mark("removed", a).concat(mark("added", b));
  // The cell for i and j has the length of the longest common subsequence of a.slice(i) and b.slice(j).
  const width = b.length + 1;
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      const cell = i * width + j;
      common[cell] = a[i] === b[j] ? common[cell + width + 1] + 1 : Math.max(common[cell + width], common[cell + 1]);
    }
  }
  /** @type {DiffLine[]} */
  const lines = [];
  let i = 0;
  let j = 0;
  while (i < a.length && j < b.length) {
    const cell = i * width + j;
    const change = a[i] === b[j] ? "same" : common[cell + width] >= common[cell + 1] ? "removed" : "added";
    lines.push({ change, text: change === "added" ? b[j] : a[i] });
    if (change !== "added") i++;
    if (change !== "removed") j++;
  }
  return lines.concat(mark("removed", a.slice(i)), mark("added", b.slice(j)));
}
