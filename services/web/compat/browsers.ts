// The browsers that the app supports, and the build's check that the bundle needs nothing newer.
// Vite rewrites newer syntax. It cannot add an API or a CSS property, so those are looked up in MDN's data.

import { createRequire } from "node:module";
import type { BrowserName, CompatData, Identifier } from "@mdn/browser-compat-data";
import type { Plugin } from "vite";

/**
 * Safari 16.4 is the first with Web Push on an iPhone. The others are the first with color-mix() and :has().
 * services/docs/how-to/web-app.md lists them too.
 */
export const minimumVersions = { chrome: "111", edge: "111", firefox: "121", safari: "16.4" };

/** The value of Vite's build.target. */
export const target = [
  ...Object.entries(minimumVersions).map((entry) => entry.join("")),
  `ios${minimumVersions.safari}`,
];

const browsers = {
  ...minimumVersions,
  chrome_android: minimumVersions.chrome,
  firefox_android: minimumVersions.firefox,
  safari_ios: minimumVersions.safari,
};

/** Features that some of those browsers lack, by the reason why the app works without them. */
const optional: Record<string, string[]> = {
  "huddle/audio.ts tests for them": [
    "new AudioData",
    "new AudioDecoder",
    "new AudioEncoder",
    "new EncodedAudioChunk",
    "AudioEncoder.isConfigSupported",
    ".copyTo(",
  ],
  "the app tests for them": ["navigator.setAppBadge", "navigator.clearAppBadge"],
  "Safari has no forced colors": ["forced-color-adjust:"],
  "a library tests for them": [
    "navigator.connection",
    "navigator.scheduling",
    "Uint8Array.fromBase64",
    "Uint8Array.fromHex",
    ".fromBase64(",
    ".fromHex(",
    ".toBase64(",
    ".toHex(",
    ".cancelIdleCallback(",
    ".requestIdleCallback(",
    ".getComposedRanges(",
    ".startViewTransition(",
  ],
  "a library has a method of the same name": [".getName(", ".toArray("],
  "they only refine the appearance": [
    "mask-composite:",
    "overflow-anchor:",
    "resize:",
    "scrollbar-color:",
    "scrollbar-width:",
    "text-box-edge:",
    "text-box-trim:",
    "text-wrap:",
  ],
};

const data: CompatData = createRequire(import.meta.url)("@mdn/browser-compat-data");

/** Reports whether a version in MDN's data, such as "≤15.4", is a release no later than minimum. */
function isAtMost(version: unknown, minimum: string): boolean {
  const number = String(version).match(/[\d.]+/)?.[0];
  return number !== undefined && number.localeCompare(minimum, "en", { numeric: true }) <= 0;
}

/** Reports whether all supported browsers have a feature. A prefix counts, because Vite adds it to CSS. */
function isSupported({ __compat }: Identifier): boolean {
  return Object.entries(browsers).every(([browser, minimum]) =>
    [__compat?.support[browser as BrowserName] ?? []]
      .flat()
      .some(
        ({ version_added, version_removed, flags }) =>
          !flags && isAtMost(version_added, minimum) && !isAtMost(version_removed, minimum),
      ),
  );
}

const membersOf = (feature: Identifier) =>
  Object.entries(feature).filter(([name]) => name !== "__compat") as [string, Identifier][];

/** Whether each feature is supported, by the text that uses it, such as "Map.groupBy" or ".union(". */
const features = new Map<string, boolean>();

/** A name that several types share counts as supported if one type supports it. */
const add = (text: string, feature: Identifier) =>
  features.set(text, features.get(text) || isSupported(feature));

const builtins = data.javascript.builtins as Identifier;
const singletons: Record<string, string> = { Navigator: "navigator", Document: "document", Crypto: "crypto" };

for (const [type, feature] of [data.api, builtins, builtins.Intl ?? {}].flatMap(membersOf)) {
  add(`new ${type}`, feature);
  for (const [key, member] of membersOf(feature)) {
    const name = key.replace("_static", "");
    add(`${singletons[type] ?? type}.${name}`, member);
    // Libraries have methods such as "tag" of their own. A missing type is found by its constructor.
    const isDistinct = (/[A-Z]/.test(name) || type in builtins) && !member.__compat?.status?.experimental;
    if (isSupported(member) || (isDistinct && isSupported(feature))) add(`.${name}(`, member);
  }
}
for (const [name, feature] of membersOf(data.css.properties as Identifier)) add(`${name}:`, feature);
for (const [name, feature] of membersOf(data.css.selectors as Identifier)) add(`:${name}`, feature);
for (const [name, feature] of membersOf(data.css["at-rules"] as Identifier)) add(`@${name}`, feature);
// Vite turns a literal with this flag into a call of RegExp, which then throws.
add(",`v`)", builtins.RegExp?.unicodeSets as Identifier);

const patterns = {
  js: [/\bnew \w+/g, /\b(?:[A-Z]\w+|navigator|document|crypto)\.\w+/g, /(?<!\.)\.\w+\(/g, /,`v`\)/g],
  css: [/(?<=[{;])[a-z][a-z-]*:/g, /:[a-z][a-z-]*(?=[^;{}]*{)/g, /@[a-z-]+/g],
};

/**
 * Returns the features in minified code that a supported browser lacks. It goes by names, so it misses a new
 * method that is named like an old one, such as an iterator's map. The lib in tsconfig.json excludes those.
 */
export function findUnsupported(code: string, language: keyof typeof patterns): string[] {
  const used = new Set(patterns[language].flatMap((pattern) => code.match(pattern) ?? []));
  const allowed = Object.values(optional).flat();
  return [...used].filter((text) => features.get(text) === false && !allowed.includes(text));
}

const { chrome, firefox, safari } = minimumVersions;
const notice = `This browser is too old for Apiary. It needs Safari or iOS ${safari}, Chrome or Edge ${chrome}, or Firefox ${firefox}.`;

/** An older browser may fail to parse the app, and would then show an empty page. */
const noticeScript = `if (!(window.CSS && CSS.supports("selector(:has(a))") && CSS.supports("height", "1lh") &&
  CSS.supports("color", "color-mix(in srgb, red, red)"))) addEventListener("DOMContentLoaded", function () {
  document.getElementById("root").textContent = "${notice}";
});`;

/** Fails the build if the app or one of its libraries needs a newer browser, and tells older ones so. */
export const supportedBrowsers: Plugin = {
  name: "supported-browsers",
  transformIndexHtml: () => [{ tag: "script", children: noticeScript, injectTo: "head" }],
  generateBundle: {
    order: "post", // after the stylesheet has been added
    handler(_, bundle) {
      const problems = Object.entries(bundle).flatMap(([name, file]) => {
        const language = name.split(".").at(-1);
        if (language !== "js" && language !== "css") return [];
        const code = file.type === "chunk" ? file.code : Buffer.from(file.source).toString();
        return findUnsupported(code, language).map((feature) => `${name}: ${feature}`);
      });
      if (problems.length === 0) return;
      this.error(
        `A supported browser lacks these features. Avoid them, or add a fallback and list them as optional in compat/browsers.ts.\n${problems.join("\n")}`,
      );
    },
  },
};
