import { useEffect, useLayoutEffect, useRef, useState } from "react";
import { RichText } from "../chat/content/RichText";
import { t } from "../i18n";
import type { Markup } from "../text/markup";
import { showError } from "../ui/actions";
import { parseInWorker } from "../ui/workers";
import { boxPositions, isTicked, labelBoxes, type Tick, withBox } from "./tasks";

/** Replaces the character that starts a task with a checkbox. */
function addCheckbox(task: Element): HTMLInputElement {
  const start = document.createTreeWalker(task, NodeFilter.SHOW_TEXT).nextNode() as Text;
  const box = Object.assign(document.createElement("input"), {
    type: "checkbox",
    checked: start.data.startsWith("☑"),
  });
  start.deleteData(0, 1);
  start.before(box);
  box.setAttribute("aria-label", task.textContent.trim().split("\n", 1)[0] ?? "");
  return box;
}

/** Returns where the boxes of a text's tasks are. */
async function findBoxes(text: string) {
  const markup = await new Promise<Markup | null>((resolve) =>
    parseInWorker({ text: labelBoxes(text), references: [], syntax: "markdown" }, resolve),
  );
  return boxPositions(markup?.html ?? "");
}

/** Reports whether two texts differ at most in the boxes at some positions. */
function isSameExcept(positions: number[], a: string, b: string) {
  const cleared = (text: string) =>
    positions.reduce((rest, position) => withBox(rest, position, false), text);
  return (
    cleared(a) === cleared(b) &&
    positions.every((position) => /^\[[ xX]\]$/.test(b.slice(position, position + 3)))
  );
}

/** Markdown whose tasks can be ticked. A tick alone keeps the elements, so that it cannot swallow the next click. */
export function TaskText({ text, onTick }: { text: string; onTick(tick: Tick): void }) {
  const [drawn, setDrawn] = useState<{ text: string; positions?: number[] }>({ text });
  if (text !== drawn.text && !isSameExcept(drawn.positions ?? [], drawn.text, text)) setDrawn({ text });
  const [boxes, setBoxes] = useState<HTMLInputElement[]>([]);
  const found = useRef<Promise<number[]>>(undefined);
  useEffect(() => {
    const base = drawn.text;
    found.current = base.match(/\[[ xX]\]/) ? findBoxes(base) : undefined;
    void found.current?.then((positions) =>
      setDrawn((latest) => (latest.text === base ? { text: base, positions } : latest)),
    );
  }, [drawn.text]);
  useLayoutEffect(() => {
    if (drawn.positions?.length !== boxes.length) return;
    for (const [index, box] of boxes.entries()) box.checked = isTicked(text, drawn.positions[index] ?? 0);
  }, [text, drawn, boxes]);

  // Another change draws the text again, which would lose a keyboard user's place.
  const focused = useRef(-1);
  const latestOnTick = useRef(onTick);
  latestOnTick.current = onTick;
  const addCheckboxes = (container: HTMLElement) => {
    const added = [...container.querySelectorAll(".task")].map(addCheckbox);
    setBoxes(added);
    if (document.activeElement === document.body) added[focused.current]?.focus({ preventScroll: true });
    container.onchange = async ({ target }) => {
      const box = target as HTMLInputElement;
      const ticked = box.checked;
      const index = added.indexOf(box);
      focused.current = index;
      const positions = await found.current;
      const position = positions?.length === added.length ? positions[index] : undefined;
      if (position !== undefined) return latestOnTick.current({ base: drawn.text, position, ticked });
      box.checked = !ticked;
      showError(t("This task cannot be ticked here. Edit the canvas instead."));
    };
  };
  return <RichText text={drawn.text} onRender={addCheckboxes} />;
}
