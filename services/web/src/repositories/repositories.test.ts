import assert from "node:assert/strict";
import { test } from "node:test";
import { toHtml } from "../ui/markup";
import { linkedPath, segmentsOf, viewPath } from "./paths";
import { reveal, revealMarkdown, revealName } from "./reveal";

test("an address keeps any ref and path", () => {
  const address = viewPath({ owner: "o", repo: "r" }, "files", "fix/50%2F#1", "a b/?%\n");
  assert.deepEqual(segmentsOf(address), ["repositories", "o", "r", "files", "fix/50%2F#1", "a b", "?%\n"]);
});

test("a relative link stays in the repository", () => {
  assert.equal(linkedPath("docs", "./a%20b.md#top"), "docs/a b.md");
  assert.equal(linkedPath("docs", "/LICENSE"), "LICENSE");
  assert.equal(linkedPath("docs", "..%2F../../../admin"), "admin");
  assert.equal(linkedPath("docs", "#top"), undefined);
});

test("hidden characters are shown, and ordinary text is not changed", () => {
  assert.equal(reveal("a\u202Eb\u2066\rc\u{E0041}"), "a⟨U+202E⟩b⟨U+2066⟩⟨U+000D⟩c⟨U+E0041⟩");
  assert.equal(reveal("שלום\t👩‍💻\r\n"), "שלום\t👩‍💻\r\n");
  assert.equal(revealMarkdown("&#x202e;&#8238;&#169;&#99999999;"), "⟨U+202E⟩⟨U+202E⟩&#169;&#99999999;");
  assert.equal(revealName("a\nb"), "a⟨U+000A⟩b");
});

test("a document loses its HTML tags and keeps their text", () => {
  const html = (text: string) => toHtml(text, [], "document").html.trim();
  assert.equal(html('<!-- a\n\nb -->\n<p align="center">one\ntwo</p>'), "<p>one\ntwo</p>");
  assert.equal(html("<code><a class=x `<b>`"), "<p>&lt;a class=x <code>&lt;b&gt;</code></p>");
  assert.equal(html("[![CI](https://a/b.svg)](https://a)"), '<p><a href="https://a">CI</a></p>');
});
