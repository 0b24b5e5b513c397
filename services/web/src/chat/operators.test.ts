import assert from "node:assert/strict";
import { test } from "node:test";
import { readOperators } from "./operators";

const conversations = [
  { id: "ortiz", names: ["Ben Ortiz"] },
  { id: "wu", names: ["Ben Wu"] },
  { id: "group", names: ["Ben Ortiz", "Tomás"] },
];

test("a person's name becomes the IDs of their conversations", () => {
  for (const [text, expected] of Object.entries({
    "in:@Ben invoices": "in:ortiz in:wu invoices",
    "due IN: @ben ortiz has:file": "due in:ortiz has:file",
    'in:"@Ben Wu" a': "in:wu a",
    "in:@“Ben Wu”": "in:wu",
    "in:tomas": "in:tomas in:group",
    'in:#ben "in:@Ben"': 'in:#ben "in:@Ben"',
  })) {
    const { query, problems } = readOperators(text, conversations);
    assert.deepEqual([query, problems], [expected, []]);
  }
});

test("an operator without an effect is reported, and other text with a colon is not", () => {
  const problems = (text: string) => readOperators(text, conversations).problems;
  for (const text of "is:saved with:@Ben has::eyes: before:yesterday after:2026-02-30 -in:general in:@Zoe".split(
    " ",
  ))
    assert.equal(problems(`word ${text}`).length, 1, text);
  assert.deepEqual(problems('https://a.example 10:30 std::map error: x "is:saved" after:2026-02-28'), []);
});
