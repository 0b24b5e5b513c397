// Highlights source code for workers.ts. Most grammars can take quadratic time.

import hljs from "highlight.js/lib/common";

export interface Code {
  text: string;
  language: string;
}

addEventListener("message", ({ data: { text, language } }: MessageEvent<Code>) => {
  postMessage("started");
  postMessage({ html: hljs.getLanguage(language) && hljs.highlight(text, { language }).value });
});
