import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type CardId, keyOf, outOfOrder, type Place, rearrange, sections, sorted } from "./order";

const direct = (id: string): CardId => ({ section: "Direct messages", id });
const channel = (id: string): CardId => ({ section: "Unread channels", id });
const followed = (id: string): CardId => ({ section: "Followed threads", id });

const present = (places: Place[]) => places.filter(({ isGone }) => !isGone);
const ids = (places: Place[]) =>
  present(places)
    .map(({ id }) => id)
    .join("");

test("a new card ends its section if that is below the screen, and otherwise the list", () => {
  const cards = [channel("a"), channel("b"), followed("f")];
  const add = (card: CardId, lastOnScreen: CardId) =>
    rearrange(sorted(cards), [card, ...cards], lastOnScreen, []);
  assert.equal(ids(add(channel("n"), channel("b"))), "abnf");
  assert.equal(ids(add(channel("n"), followed("f"))), "abfn");
  assert.equal(ids(add(direct("n"), channel("a"))), "abfn");
  assert.equal(ids(outOfOrder(add(direct("n"), channel("a")))), "n");
});

test("a card returns to its place only if it is restored", () => {
  const cards = [channel("a"), channel("b")];
  const cleared = rearrange(sorted(cards), [channel("b")], channel("b"), []);
  assert.equal(ids(rearrange(cleared, cards, channel("b"), [])), "ba");
  assert.equal(ids(rearrange(cleared, cards, channel("b"), [keyOf(channel("a"))])), "ab");
});

test("whatever comes and goes, no new card precedes one that was on screen", async () => {
  const card = fc.record({ section: fc.constantFrom(...sections), id: fc.constantFrom(..."abc") });
  const step = fc.tuple(fc.uniqueArray(card, { selector: keyOf, minLength: 1, maxLength: 20 }), fc.nat());
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      let places = sorted([channel("a")]);
      for (const [cards, pick] of steps) {
        const onScreen = present(places).slice(0, 1 + (pick % present(places).length));
        places = rearrange(places, cards, onScreen.at(-1) as Place, []);
        const keys = present(places).map(keyOf);
        const kept = onScreen.map(keyOf).filter((key) => keys.includes(key));
        assert.deepEqual(keys.toSorted(), cards.map(keyOf).sort());
        assert.deepEqual(keys.slice(0, kept.length), kept);
        const starts = places.filter(({ group }, i) => group !== places[i - 1]?.group);
        assert.equal(new Set(starts.map(({ group }) => group)).size, starts.length, "a group is contiguous");
      }
    }),
    { seed: 1 },
  );
});
