// Finds a task's box in a text. The parser reports no positions, and only it knows whether "[ ]" is a task
// or, for example, code. So each candidate gets its position as a label, which the HTML then shows.

import { cleanText, merge } from "../text/merge";

/** Returns text with the position of each possible box after that box. */
export const labelBoxes = (text: string) =>
  text.replace(/\[[ xX]\] +(?=\S)/g, (box, position) => `${box}${position} `);

/** Returns the positions of the tasks' boxes, given the HTML of a text with labels. */
export const boxPositions = (html: string) =>
  [...html.matchAll(/<li class="task">(?:<p>)?[☐☑] +(\d+) /g)].map((match) => Number(match[1]));

/** Returns text with the box at a position ticked or cleared. */
export const withBox = (text: string, position: number, ticked: boolean) =>
  text.slice(0, position) + (ticked ? "[x]" : "[ ]") + text.slice(position + "[ ]".length);

export const isTicked = (text: string, position: number) => text[position + 1] !== " ";

/** Sets the box at a position of the text that the user saw. */
export interface Tick {
  base: string;
  position: number;
  ticked: boolean;
}

/** Returns text with ticks that were made in earlier versions. missed is set if the task of one is gone. */
export function applyTicks(text: string, ticks: Tick[]) {
  const result = { text, missed: false };
  for (const { base, position, ticked } of ticks) {
    const before = withBox(base, position, !ticked);
    const merged = cleanText(merge(withBox(base, position, ticked), before, result.text));
    result.text = merged ?? result.text;
    result.missed ||= merged === undefined;
  }
  return result;
}
