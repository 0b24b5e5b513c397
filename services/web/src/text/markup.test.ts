import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as fc from "fast-check";
import { Lexer, Tokenizer } from "marked";
import { documentHtml } from "./documentSyntax";
import { codeBlock, endsInCodeBlock, findReferences, longestFirst, proseOf, toHtml } from "./markup";

const references = ["@Sam", "@Sam Lee", "@*(", "#dev"].map((source) => ({ source })).sort(longestFirst);

test("findReferences matches whole names outside code and links", () => {
  for (const [text, expected] of Object.entries({
    "@Sam Lee, hi": ["@Sam Lee"],
    "@Sam Leeds": ["@Sam"],
    "**@Sam**'s (#dev)": ["@Sam", "#dev"],
    "_@Sam_ @*(": ["@Sam", "@*("],
    "@Samuel #dev-ops x@Sam root@Sam.example": [],
    "`@Sam` [@Sam](https://example.com) https://example.com/@Sam": [],
    "```\n@Sam\n```": [],
    [`#dev\n${codeBlock("@Sam\n".repeat(5000))}`]: ["#dev"],
  })) {
    assert.deepEqual(
      findReferences(text, references).map(({ source }) => source),
      expected,
      text,
    );
  }
});

// The SDK's tests read the same cases.
test("findReferences finds the people whom the relay and the CLI find", () => {
  const file = new URL("../../../../pkg/nostr/mention/testdata/cases.json", import.meta.url);
  const table: { names: string[]; cases: { text: string; mentions: string[] }[] } = JSON.parse(
    readFileSync(file, "utf8"),
  );
  const people = table.names.map((name) => ({ source: `@${name}` })).sort(longestFirst);
  for (const syntax of ["chat", "markdown"] as const) {
    for (const prefix of ["", `${"a@_".repeat(700)}\n\n`]) {
      const found = table.cases.map(({ text }) => ({
        text,
        mentions: findReferences(prefix + text, people, syntax).map(({ source }) => source.slice(1)),
      }));
      assert.deepEqual(found, table.cases);
    }
  }
});

test("a reference is shown as it was typed, in text of any length", () => {
  for (const length of [0, 20_000]) {
    const { html } = toHtml(`詳細は＃Devで。＠samさん ${"x".repeat(length)}`, references);
    assert.match(html, /詳細は<mark data-ref="0">＃Dev<\/mark>で。<mark data-ref="1">＠sam<\/mark>さん/);
  }
});

test("a link ends where the sentence goes on", () => {
  for (const [before, link, after] of [
    ["", "https://example.com/docs", "。確認してください"],
    ["„", "https://example.com/a", "“"],
    ["«", "https://example.com/a", "»."],
    ["（", "https://example.com/a?b=1", "）です"],
    ["「詳細 ", "www.example.com", "」"],
    ["انظر ", "https://example.com/a", "، شكرا"],
    ["", "https://example.com/a", "\u200f"],
    ["", "https://example.com/a", ".…"],
    ["", "https://example.com/a", "🎉"],
    ["詳細は", "https://example.com/docs", "を見て"],
    ["", "https://example.com/docs", "에서"],
    ["请看", "https://example.com", "了解"],
    ["", "https://ja.wikipedia.org/wiki/ジョン・レノンの歌", "。"],
    ["", "https://ja.wikipedia.org/wiki/JR東日本", ""],
    ["(", "https://en.wikipedia.org/wiki/Michelson–Morley_(physics)", ")"],
    ["", "https://fa.wikipedia.org/wiki/نرم\u200cافزار", "؟"],
  ]) {
    for (const syntax of ["chat", "markdown"] as const) {
      const { html } = toHtml(`${before}${link}${after}`, [], syntax);
      assert.equal(html.match(/<a [^>]*>(.*)<\/a>/)?.[1], link);
    }
  }
});

test("toHtml treats text of any length alike", () => {
  for (const length of [10, 20_000, 100_000]) {
    const { html, found } = toHtml(`<b> @Sam ${"x".repeat(length)}`, references);
    assert.deepEqual(found, [{ source: "@Sam" }]);
    assert.ok(!html.includes("<b>"));
  }
});

test("a code block ends only at a fence like its first", () => {
  assert.ok(endsInCodeBlock("```"));
  assert.ok(endsInCodeBlock("````md\n```\n~~~~"));
  assert.ok(!endsInCodeBlock("```inline```"));
  assert.ok(!endsInCodeBlock(codeBlock("````\n```")));
});

const chatHtml = (text: string) =>
  toHtml(text, [], "chat")
    .html.replace(/&#(\d+);/g, (_, code) => String.fromCharCode(code))
    .replaceAll(' class="unformatted"', "");

test("the chat syntax keeps technical text as it was typed", () => {
  for (const text of [
    "see __init__.py and __FILE__",
    String.raw`C:\temp\*.log \\host\share\_a_ \d+\.\d+ ¯\_(ツ)_/¯`,
    "src/*.go pkg/*.go **/*.ts a/**/b/** *.c x.*",
    "2*3*4 x**2 + y**2 f(*args, **kwargs) snake_case_name",
    "cp ~/a ~b~ &amp; &#65; <std::map> handlers[i](event)",
    "# replicas\nspec:\n  ports:\n    - 80\n---\nname: a\n===",
    "- name: a\n  image: b\n- name: c",
    "- old\n+ new",
    "    at main()\n\tat run()",
    "make \\\n  test",
    "* * * * * backup",
    "3. first\n7. second",
    ">>> 1\n>= 2",
    "[warn]: disk",
  ]) {
    assert.equal(chatHtml(text), `<p>${text}</p>`);
  }
});

test("the chat syntax formats what the toolbar writes", () => {
  for (const [text, expected] of Object.entries({
    "**a**, (_b_) *c*. ~~d~~ `e`":
      "<p><strong>a</strong>, (<em>b</em>) <em>c</em>. <del>d</del> <code>e</code></p>",
    "**_a_** これは**重要**です": "<p><strong><em>a</em></strong> これは<strong>重要</strong>です</p>",
    "[a](https://a.test)": '<p><a href="https://a.test">a</a></p>',
    "to do:\n- a\n  - **b**": "<p>to do:</p><ul><li>a<ul><li><strong>b</strong></li></ul></li></ul>",
    "> a\nb": "<blockquote><p>a</p></blockquote><p>b</p>",
    "a\n```\n# b\n```": "<p>a</p><pre><code># b</code></pre>",
  })) {
    assert.equal(chatHtml(text).replaceAll("\n", ""), expected);
  }
});

test("blocks need no blank lines around them, and fences no lines of their own", () => {
  for (const [text, expected] of Object.entries({
    "- a\n- b\nThanks": "<ul><li>a</li><li>b</li></ul><p>Thanks</p>",
    "```\na\nb```\n**c**": "<pre><code>ab</code></pre><p><strong>c</strong></p>",
    "```ls -la\npwd\n```": "<pre><code>ls -lapwd</code></pre>",
    "```go\nx ```a```\n```": '<pre><code class="language-go">x ```a```</code></pre>',
  })) {
    assert.equal(chatHtml(text).replaceAll("\n", ""), expected);
  }
  assert.match(chatHtml("Results:\n| a | b |\n| - | - |\n| 1 | 2 |"), /^<p>Results:<.p><table>/);
  assert.ok(!endsInCodeBlock("```\na```"));
});

test("a table's row keeps a pipe in code, and the cells beyond its header", () => {
  for (const syntax of ["chat", "markdown"] as const) {
    const rows = ["| `a|b` | c |", "|-|-|", "| `ps | grep x` | find |", "| d | e | f \\| g |", "| ` | ` |"];
    const { html } = toHtml(`${rows.join("\n")}\n\nafter`, [], syntax);
    assert.deepEqual(
      [...html.matchAll(/<t[hd]>(.*)<\/t[hd]>/g)].map(([, cell]) => cell),
      ["<code>a|b</code>", "c", "<code>ps | grep x</code>", "find", "d", "e | f | g", "`", "`"],
    );
    assert.match(html, /<.table>\s*<p[^>]*>after/);
  }
});

test("a line that Markdown takes for a link's definition is shown", () => {
  for (const line of ["[staging]: https://a.test", "[TODO]: call", "[TODO]: call\n[TODO]: write"])
    assert.equal(
      toHtml(line, [])
        .html.replace(/<br>/g, "\n")
        .replace(/<[^>]*>/g, "")
        .trim(),
      line,
    );
});

test("no word of a chat message disappears", async () => {
  const marks = [
    "\n",
    "\n\n",
    " | ",
    "\n|-|-|\n",
    "`",
    "\n```",
    "```\n",
    "\n~~~",
    "\n- ",
    "\n> ",
    "\n> ```",
    "**",
    " ",
  ];
  const property = fc.property(fc.array(fc.constantFrom(...marks), { maxLength: 20 }), (parts) => {
    const html = chatHtml(parts.map((mark, i) => `w${i}w${mark}`).join(""));
    for (const i of parts.keys()) assert.ok(html.includes(`w${i}w`), html);
  });
  await fc.assert(property, { seed: 1, numRuns: 2000 });
  for (const text of ['[a](https://a.test "note")', "[](https://a.test)"])
    assert.equal(chatHtml(text).replace(/<[^>]*>/g, ""), text);
});

test("emphasis needs no spaces in a script that has none", () => {
  for (const [text, expected] of Object.entries({
    "これは**「重要」**です": "これは<strong>「重要」</strong>です",
    "**「甲」**と**「乙」**": "<strong>「甲」</strong>と<strong>「乙」</strong>",
    "**注意：**这是~~（旧）~~的": "<strong>注意：</strong>这是<del>（旧）</del>的",
    "**API(v2)**를": "<strong>API(v2)</strong>를",
    "𠮷**「野」**𠮷": "𠮷<strong>「野」</strong>𠮷",
    "は**`a`**です": "は<strong><code>a</code></strong>です",
  })) {
    assert.equal(chatHtml(text), `<p>${expected}</p>`);
    assert.equal(toHtml(text, []).html, `<p>${expected}</p>\n`);
  }
  assert.equal(toHtml("**重要**abc", []).html, "<p><strong>重要</strong>abc</p>\n");
});

test("the toolbar's italics need no spaces either, but a file's name keeps its underscores", () => {
  for (const [text, expected] of Object.entries({
    これは_斜体_です: "これは<em>斜体</em>です",
    这是_a_和_b_字: "这是<em>a</em>和<em>b</em>字",
    "は**_太字_**です": "は<strong><em>太字</em></strong>です",
    "報告書_最終_版.xlsx": "報告書_最終_版.xlsx",
    "売上_2026_合計 data_売上_明細": "売上_2026_合計 data_売上_明細",
  })) {
    assert.equal(chatHtml(text), `<p>${expected}</p>`);
  }
});

test("Markdown from programs keeps its headings and escapes", () => {
  assert.equal(toHtml("# a\n__b__ \\*", []).html, "<h1>a</h1>\n<p><strong>b</strong> *</p>\n");
});

test("the chat syntax does not parse the inside of markup that it rejects", (t) => {
  const parses = t.mock.method(Lexer.prototype, "inlineTokens");
  for (const text of [`${"*a ".repeat(12)}${"a*/ ".repeat(12)}`, `${"[".repeat(12)}a${"](b)".repeat(12)}`]) {
    parses.mock.resetCalls();
    toHtml(text, [], "chat");
    assert.equal(parses.mock.callCount(), 1, text);
  }
});

test("crafted text does not reach the parser, and is shown whole", (t) => {
  const blocks = t.mock.method(Lexer.prototype, "blockTokens", () => []);
  for (const text of [
    "a@_".repeat(5000),
    `${"*a ".repeat(5000)}a*`,
    "\\[".repeat(7000),
    "あ_".repeat(7000),
    `a|b\n-${" ".repeat(15_000)}x`,
    `${"- ".repeat(300)}a${"\n".repeat(15_000)} b`,
    `${"a@_".repeat(300)}\n\n`.repeat(15),
  ]) {
    assert.ok(chatHtml(text) === `<p>${text}</p>`, text.slice(0, 20));
    assert.equal(blocks.mock.callCount(), 0);
  }
});

test("the parts of a text share one limit", (t) => {
  const searches = t.mock.method(Tokenizer.prototype, "emStrong");
  toHtml(`${"a@_".repeat(300)}\n~~~\n~~~\n`.repeat(15), []);
  assert.ok(searches.mock.callCount() < 2000);
  assert.doesNotMatch(toHtml("~~~\n~~~\n".repeat(20_000), []).html, /<pre>/);
});

test("a long answer is formatted at once", () => {
  const section = `## Step\n\n${"Run `make test`, and read **all** of its output. ".repeat(6)}\n\n- a\n- b\n\n`;
  assert.equal(toHtml(section.repeat(25), []).html.match(/<h2>/g)?.length, 25);
});

test("the words around a long code block are formatted at once", () => {
  const code = "f(a[0], *b);\n".repeat(2000);
  const { html } = toHtml(`**Look**\n${codeBlock(code, "c")}\n@Sam`, references);
  assert.ok(html.startsWith(`<p><strong>Look</strong></p>\n<pre><code>${code}\n</code></pre><p><mark`));
});

test("a table or a link's definition cannot multiply a text", () => {
  for (const text of [
    `${"|a".repeat(100)}\n${"|-".repeat(100)}\n${"a\n".repeat(200)}`,
    `[a]: https://a.test/${"b".repeat(5000)}\n\n${"[a]\n\n".repeat(500)}`,
    `[a]: /b "${"c".repeat(5000)}"\n\n${"[a]\n\n".repeat(500)}`,
  ]) {
    assert.ok(toHtml(text, []).html.length < 20 * text.length);
    assert.ok(documentHtml(text).length < 20 * text.length);
  }
  assert.match(toHtml("a|b|c\n-|-|-\nd\n\n[e]\n\n[e]: https://a.test", []).html, /<td>d<.*<a href/s);
});

test("crafted names take a limited amount of work", (t) => {
  const { normalize } = String.prototype;
  let characters = 0;
  t.mock.method(String.prototype, "normalize", function (this: string, form: string) {
    characters += this.length;
    assert.doesNotMatch(this, /\p{M}{31}/u, "sorting accents takes quadratic time");
    assert.ok(characters < 500_000);
    return normalize.call(this, form);
  });
  for (const [text, source] of [
    ["#a-".repeat(20_000), `${"#a-".repeat(20)}#`],
    ["#a-".repeat(20_000), `${"#a-".repeat(5000)}#`],
    [`@a${"\u0301\u0323".repeat(1000)}`, "@a"],
  ] as const) {
    characters = 0;
    assert.deepEqual(findReferences(text, [{ source }]), []);
  }
});

test("code and links need no lookup of names", () => {
  const text = "@Sam `@param` https://a.test/#/m\n```\n@Override\n```\n#dev";
  assert.deepEqual(proseOf(text).match(/[@#]\S*/g), ["@Sam", "#dev"]);
});

test("a pasted banner does not hide a later mention", () => {
  assert.deepEqual(findReferences(`${`${"#".repeat(80)}\n`.repeat(200)}@Sam`, references), [
    { source: "@Sam" },
  ]);
});
