// Merges two people's edits of one text, line by line.

import { diffIndices } from "node-diff3";

/** Whole lines that both people have changed, in different ways. */
export interface Conflict {
  mine: string;
  theirs: string;
  /** Their lines, followed by mine. */
  both: string;
}

/** Replaces the base's lines from start up to end. */
interface Change {
  start: number;
  end: number;
  lines: string[];
}

/** Each line keeps its line break, and the last one gets one. */
const linesOf = (text: string) => `${text}\n`.split(/(?<=\n)/);

/** Returns the text of a merge's parts, once each conflict has been replaced by one of its sides. */
export const joinParts = (parts: string[]) => parts.join("").slice(0, -1);

const box = /^([\s>]*(?:[-*+]|\d+[.)])\s+\[)([ xX])(?=\])/;
const withMark = (line: string, mark = " ") => line.replace(box, `$1${mark}`);
const withoutTicks = (lines: string[]) => lines.map((line) => withMark(line));

/** Returns the smallest changes that turn base into edited. A task stays the same line when it is ticked. */
function changesOf(base: string[], edited: string[]): Change[] {
  const changes: Change[] = [];
  let next = 0;
  let shift = 0;
  const pairUpTo = (end: number) => {
    for (; next < end; next++) {
      const line = edited[next + shift] as string;
      if (line !== base[next]) changes.push({ start: next, end: next + 1, lines: [line] });
    }
  };
  for (const { buffer1, buffer2 } of diffIndices(withoutTicks(base), withoutTicks(edited))) {
    const [start, removed] = buffer1;
    const [from, added] = buffer2;
    if (removed === added) continue; // its lines pair up too
    pairUpTo(start);
    next = start + removed;
    shift += added - removed;
    changes.push({ start, end: next, lines: edited.slice(from, from + added) });
  }
  pairUpTo(base.length);
  return changes;
}

/** Returns edited with the tick that turns original into ticked, if edited has only added to the task's end. */
function carryTick(original: string, ticked: string, edited: string) {
  const task = withMark(original);
  const isKept = withMark(ticked) === task && withMark(edited).startsWith(task.trimEnd());
  return isKept ? withMark(edited, box.exec(ticked)?.[2]) : undefined;
}

function resolve(mine: string, original: string, theirs: string): string | Conflict {
  if (theirs === original || theirs === mine) return mine;
  if (mine === original) return theirs;
  const ticked = carryTick(original, mine, theirs) ?? carryTick(original, theirs, mine);
  return ticked ?? { mine, theirs, both: theirs + mine };
}

/** Returns the merged text in parts, for joinParts. mine and theirs are both edits of base. */
export function merge(mine: string, base: string, theirs: string): (string | Conflict)[] {
  const lines = linesOf(base);
  const own = changesOf(lines, linesOf(mine));
  const other = changesOf(lines, linesOf(theirs));
  const regions: { start: number; end: number; changes: Change[] }[] = [];
  for (const change of [...own, ...other].sort((a, b) => a.start - b.start || a.end - b.end)) {
    const last = regions.at(-1);
    // Changes that only touch are independent, except for two insertions at the same place.
    if (last && (change.start < last.end || change.end === last.start)) {
      last.end = Math.max(last.end, change.end);
      last.changes.push(change);
    } else regions.push({ ...change, changes: [change] });
  }
  let copied = 0;
  const parts = regions.flatMap(({ start, end, changes }) => {
    const version = (side: Change[]) => {
      const result = lines.slice(start, end);
      for (const change of changes.filter((change) => side.includes(change)).reverse())
        result.splice(change.start - start, change.end - change.start, ...change.lines);
      return result.join("");
    };
    const unchanged = lines.slice(copied, start).join("");
    copied = end;
    return [unchanged, resolve(version(own), version([]), version(other))];
  });
  return [...parts, lines.slice(copied).join("")];
}

/** Returns the merged text, or undefined if there is a conflict. */
export const cleanText = (parts: (string | Conflict)[]) =>
  parts.every((part) => typeof part === "string") ? joinParts(parts) : undefined;
