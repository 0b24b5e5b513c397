import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Event, oldestFirst } from "../relay/events";
import { PrivateDocument } from "./privateDocument";
import {
  addSection,
  assign,
  deleteSection,
  placeSection,
  readSections,
  renameSection,
  sectionsFormat,
} from "./sections";
import { fakeEvent } from "./testing";

/** A relay that keeps the latest version, and the devices of one user. delay orders their steps. */
function setUp(text?: string, delay: () => Promise<unknown> = async () => {}) {
  let serial = 0;
  const nextId = () => String((++serial * 7919) % 1009).padStart(4, "0"); // in no order
  const event = (content: string, tags: string[][] = [], created_at = 1) =>
    fakeEvent(nextId(), { content, tags, created_at });
  const relay = { stored: text === undefined ? undefined : event(`0:${text}`) };
  const receivers: ((event: Event) => Promise<void>)[] = [];
  const addDevice = (canDecrypt = true) => {
    const view = { shown: sectionsFormat.empty };
    const document = new PrivateDocument(sectionsFormat, {
      async read() {
        const { stored } = relay;
        await delay();
        return stored;
      },
      async cipher(method, data) {
        await delay();
        if (method === "encrypt") return `${++serial}:${data}`;
        if (!canDecrypt) throw new Error("cannot decrypt");
        return data.replace(/^\d+:/, "");
      },
      async publish(tags, content, createdAt) {
        await delay();
        const next = event(content, tags, createdAt);
        if (relay.stored && oldestFirst(relay.stored, next) > 0) return;
        relay.stored = next;
        for (const receive of receivers) void delay().then(() => receive(next));
        await delay();
      },
      show(payload) {
        view.shown = readSections(payload);
      },
    });
    receivers.push((event) => document.receive(event));
    return { document, view };
  };
  const saved = () => JSON.parse(relay.stored?.content.replace(/^\d+:/, "") ?? "");
  return { relay, addDevice, saved };
}

const work = { id: "w", name: "Work", order: 5, icon: "🐝" };
const plain = { version: 1, sections: [work], assignments: { a: "w" } };

test("a payload that the app cannot read or does not understand is never replaced", async () => {
  const foreign = [
    { ...plain, version: 2 },
    { ...plain, meta: { v: 1 } },
    { ...plain, sections: [work, { id: 7 }] },
    { ...plain, sections: {} },
    { ...plain, assignments: [] },
    [],
  ];
  for (const text of [
    ...foreign.map((payload) => JSON.stringify(payload)),
    "not JSON",
    JSON.stringify(plain),
  ]) {
    const { relay, addDevice } = setUp(text);
    const before = relay.stored;
    const { document } = addDevice(text !== JSON.stringify(plain));
    await assert.rejects(document.change(addSection("n", "New", "b")), /Apiary cannot change/, text);
    assert.equal(relay.stored, before);
  }
});

test("the sections of Buzz's newer format are shown", () => {
  assert.deepEqual(readSections({ ...plain, meta: { v: 1 } }), plain);
  assert.deepEqual(readSections({ ...plain, sections: [null, work, work] }), plain);
});

test("changes keep what another app has added to a section", async () => {
  const { addDevice, saved } = setUp(JSON.stringify(plain));
  const { document } = addDevice();
  const changes = [
    addSection("x", "Gone", "c"),
    addSection("p", "Play", "b"),
    renameSection("w", "Job"),
    deleteSection("x"),
    assign("d", "x"),
    placeSection("p", 0),
    assign("a"),
  ];
  await Promise.all(changes.map((change) => document.change(change)));
  const sections = [
    { id: "p", name: "Play", order: 0 },
    { ...work, name: "Job", order: 1 },
  ];
  assert.deepEqual(saved(), { version: 1, sections, assignments: { b: "p" } });
});

test("devices that save at the same time lose no change, and show the same", async () => {
  const property = fc.property(fc.scheduler(), async (scheduler) => {
    const { addDevice, saved } = setUp(undefined, () => scheduler.schedule(Promise.resolve()));
    const devices = [addDevice(), addDevice()];
    for (const [i, { document }] of devices.entries())
      for (const name of [`a${i}`, `b${i}`]) void document.change(addSection(name, name, name));
    await scheduler.waitIdle();
    assert.deepEqual(saved().assignments, { a0: "a0", b0: "b0", a1: "a1", b1: "b1" });
    for (const { view } of devices) assert.deepEqual(view.shown, saved());
  });
  await fc.assert(property, { seed: 1, numRuns: 100 });
});
