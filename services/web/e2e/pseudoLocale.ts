// Shows the app in a pseudo-locale, and finds untranslated text and clipped controls.
//
// The pseudo-locale keeps the English words. It ends each piece of a message with a zero-width space, and adds
// 40% in figure spaces, which take up room and do not break. Playwright ignores both when it matches a
// string, so a test that was written for English also runs here. A regular expression needs \W? between a
// piece and the value that follows it.

import { readdirSync, readFileSync } from "node:fs";
import { type MessageFormatElement, parse, TYPE } from "@formatjs/icu-messageformat-parser";
import { printAST } from "@formatjs/icu-messageformat-parser/printer.js";
import { type BrowserContext, expect, type Page, test } from "@playwright/test";
import { extract } from "../locales/extract";
import { messageKey } from "../src/i18n/translator";
import { isHex32 } from "../src/relay/events";
import { keySuffix } from "../src/state/namesakes";
import { findClipped, reportTexts } from "./pseudoLocalePage";

const mark = "\u200b";
const filler = "\u2007";
const growth = 0.4;
/** The padding can wrap after this many characters, as a word would. */
const wordLength = 6;
const phoneWidth = 390;

/** Names, units and examples, which are the same in every language. */
const invariants = [
  "Apiary is loading", // it is shown before any script
  "autosize measurement", // Mantine hides this field, also from screen readers
  "Acme; ABCD-EFGH; design; ship-it",
  "Ask Maya", // personal.spec.ts sends this note encrypted
  "B; KiB; MiB; GiB",
  "Claude Code; Codex; Gemini CLI; OpenCode",
  "Ctrl K",
  "SCIM",
  "Authentik; Dex; Google Workspace; Keycloak; Microsoft Entra ID; Okta; Zitadel",
];

/** The API's fields that hold identifiers, which the app must word itself. */
const identifierFields = /^(access|action|code|kind|role|source|standing|state|status|trigger|type)$/;

/** Reports whether the test runs in the project of this name. See playwright.config.ts. */
export function inPseudoLocale(): boolean {
  // screenshots.ts uses the fixtures' functions outside of a test.
  return "TEST_WORKER_INDEX" in process.env && test.info().project.name === "pseudo-locale";
}

/** The literal texts of all messages. */
const pieces = new Set<string>();
let catalog: [key: string, translation: string][] | undefined;

function lengthen(elements: MessageFormatElement[]): MessageFormatElement[] {
  let length = 0;
  for (const element of elements) {
    if (element.type === TYPE.tag) element.children = lengthen(element.children);
    if ("options" in element) {
      for (const option of Object.values(element.options)) option.value = lengthen(option.value);
      // The app applies the plural rules of Chinese, which lack "one".
      const { one, ...others } = element.options;
      if (one) element.options = { "=1": one, ...others };
    }
    if (element.type !== TYPE.literal) continue;
    length += element.value.length;
    pieces.add(element.value);
    if (element !== elements.at(-1)) element.value += mark;
  }
  const padding = filler.repeat(Math.ceil(length * growth));
  const words = padding.match(new RegExp(`.{1,${wordLength}}`, "g")) ?? [];
  return [...elements, { type: TYPE.literal, value: words.map((word) => word + mark).join("") }];
}

function createCatalog(): [string, string][] {
  const source = `${import.meta.dirname}/../src`;
  return readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((name) => /(?<!\.test)\.tsx?$/.test(name))
    .flatMap((name) => extract(name, readFileSync(`${source}/${name}`, "utf8")))
    .map(({ text, context }) => [messageKey(text, context), printAST(lengthen(parse(text)))]);
}

/** Returns the parts of a text that come from no message. */
function outsideMessages(text: string): string[] {
  const parts = text.replaceAll(filler, "").split(mark);
  return parts.map((part, index) => {
    if (index === parts.length - 1) return part;
    const isInWord = (at: number) => /^\p{L}{2}$/u.test(part.slice(at - 1, at + 1));
    const start = part.split("").findIndex((_, at) => pieces.has(part.slice(at)) && !isInWord(at));
    return start < 0 ? part : part.slice(0, start);
  });
}

/** Returns the runs of Latin words in a text, without addresses, IDs, variables, emoji codes and mentions. */
const phrasesOf = (text: string): string[] =>
  text
    .replace(/[!-~]*(:\/\/|localhost|\d[a-z]|[a-z]\d)[!-~]*|\b[a-f]{4,}\b|{{.*?}}|:[\w+-]+:/gi, ";")
    .replace(/@\p{L}+( \p{Lu}\p{L}+)*/gu, ";")
    .match(/\p{sc=Latin}{2,}( \p{sc=Latin}+)*/gu) ?? [];

/** Returns the texts in a response, a WebSocket frame or a text field. */
function contentOf(body: string): string[] {
  const found: string[] = [];
  try {
    JSON.parse(body, (key, value) => {
      if (typeof value === "string" && !identifierFields.test(key)) found.push(value);
      if (key === "pubkey" && isHex32(value)) found.push(keySuffix(value));
      return value;
    });
  } catch {
    found.push(body);
  }
  return found;
}

/**
 * Serves the pseudo-locale in place of Chinese, and records every text that the browser's pages show. The
 * returned function lists those that are neither translated, nor typed by the user, nor sent by the relay.
 */
export async function usePseudoLocale(context: BrowserContext): Promise<() => string[]> {
  const shown = new Set<string>();
  const content = [...invariants];
  const addContent = (body: string | Buffer) => void content.push(...contentOf(String(body)));
  catalog ??= createCatalog();
  await context.route("**/assets/zh-Hans*.json", (route) => route.fulfill({ json: catalog }));
  await context.exposeFunction("noteShown", (texts: string[]) => texts.map((text) => shown.add(text)));
  await context.exposeFunction("noteContent", addContent);
  await context.addInitScript(reportTexts);

  context.on("page", (page) =>
    page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => addContent(payload))),
  );
  return () => {
    const known = ` ${content.flatMap((text) => text.match(/\p{sc=Latin}+/gu) ?? []).join(" ")} `;
    // The app capitalizes the API's errors.
    const isKnown = (phrase: string) =>
      known.includes(` ${phrase} `) ||
      (phrase.includes(" ") && known.includes(` ${phrase.charAt(0).toLowerCase()}${phrase.slice(1)} `));
    return [...shown]
      .filter((text) => !outsideMessages(text).flatMap(phrasesOf).every(isKnown))
      .map((text) => text.replaceAll(filler, "").replaceAll(mark, "|"));
  };
}

/** In the pseudo-locale, fails the test if a control is clipped in the window as it is. */
export async function expectUnclipped(page: Page, screen: string) {
  if (!inPseudoLocale()) return;
  await expect(page.locator("html")).toHaveAttribute("lang", "zh-Hans");
  const clipped = await page.evaluate(findClipped, mark);
  expect.soft(clipped, `clipped controls in ${screen}`).toEqual([]);
  if (clipped.length > 0) await page.screenshot({ path: test.info().outputPath(`${screen}.png`) });
}

/** Like expectUnclipped, after narrowing the window to a phone's width for a moment. */
export async function expectUnclippedOnPhone(page: Page, screen: string) {
  const original = page.viewportSize();
  if (!inPseudoLocale() || !original) return;
  await page.setViewportSize({ ...original, width: phoneWidth });
  await expectUnclipped(page, screen);
  await page.setViewportSize(original);
}
