import assert from "node:assert/strict";
import { test } from "node:test";
import { Lexer } from "marked";
import { codeBlock, endsInCodeBlock, findReferences, longestFirst, toHtml } from "./markup";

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
