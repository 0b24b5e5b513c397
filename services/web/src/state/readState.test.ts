import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Event, Kind } from "../relay/events";
import { HttpError } from "../relay/http";
import { type Answer, type Mark, maxUnread, ReadState } from "./readState";
import { deletionOf, fakeEvent, settle } from "./testing";
import { type Scope, scopeKey } from "./timeline";

const me = "me";
const joined = ["a", "b"];
/** The user follows "followed" from the start, and never follows "ignored". */
const scopes: Scope[] = [
  { channel: "a" },
  { channel: "b" },
  { channel: "visited" },
  { channel: "a", thread: "followed" },
  { channel: "a", thread: "ignored" },
];

interface Message {
  id: string;
  scope: Scope;
  own: boolean;
  mention: boolean;
  read: boolean;
  deleted: boolean;
}

/** The specification: a list in arrival order, with a read flag on each message. */
class Model {
  messages: Message[] = [];

  in = (scope: Scope) => this.messages.filter((m) => !m.deleted && scopeKey(m.scope) === scopeKey(scope));

  unread(scope: Scope) {
    const followed = scope.thread ? scope.thread === "followed" : joined.includes(scope.channel);
    return this.in(scope).filter((m) => !m.read && !m.own && (followed || m.mention));
  }

  mark({ message, unread, ...scope }: Mark) {
    const list = this.in(scope);
    const index = list.findIndex(({ id }) => id === message);
    if (index < 0) return;
    for (const m of unread ? list.slice(index) : list.slice(0, index + 1)) m.read = !unread;
  }

  answer(channels?: string[]): Answer {
    const counts = scopes
      .filter((scope) => (channels?.includes(scope.channel) ?? true) && this.unread(scope).length > 0)
      .map((scope) => {
        const ids = this.unread(scope).map(({ id }) => id);
        const mentions = this.unread(scope).filter(({ mention }) => mention);
        return {
          ...scope,
          unread: Math.min(ids.length, maxUnread),
          mentions: mentions.length,
          first_unread: ids[0] as string,
          last_unread: ids.at(-1) as string,
          mention_ids: mentions.map(({ id }) => id),
        };
      });
    return {
      channels: counts.filter(({ thread }) => !thread),
      threads: counts.filter(({ thread }) => thread),
      following: ["followed"],
      unanswered: [],
    };
  }
}

/** A ReadState whose live events, live marks and requests each advance only when told to. */
class Device {
  events: Event[] = [];
  signals: Mark[][] = [];
  /** The next step of the request in flight: its execution, and then its response. */
  steps: ((fail?: Error) => void)[] = [];
  /** The recounts that wait for their random delay. */
  delays: { isCertain: boolean; resolve(): void }[] = [];
  peer?: Device;
  requests = 0;
  state: ReadState;

  constructor(model: Model) {
    const request = <T>(execute: () => T) =>
      new Promise<T>((resolve, reject) => {
        this.requests++;
        this.steps.push((fail) => {
          if (fail) return reject(fail);
          const answer = execute();
          this.steps.push(() => resolve(answer));
        });
      });
    this.state = new ReadState({
      me: () => me,
      hasJoined: (channel) => joined.includes(channel),
      fetch: (channels) => request(() => model.answer(channels)),
      save: (marks) =>
        request(() => {
          assert.equal(new Set(marks.map(scopeKey)).size, marks.length);
          for (const mark of marks) model.mark(mark);
          this.peer?.signals.push(marks);
          return marks.map(({ channel, thread }) => ({ channel, thread, position: "before" }));
        }),
      pause: async () => {},
      spread: (_, isCertain) =>
        new Promise((resolve) => {
          this.delays.push({ isCertain, resolve });
        }),
    });
    this.state.refresh();
  }

  async advance(what: "event" | "signal" | "request" | "failure" | "delay") {
    const event = what === "event" && this.events.shift();
    const marks = what === "signal" && this.signals.shift();
    if (event) this.state.receive(event);
    if (marks) this.state.receiveMarks(marks);
    if (what === "request") this.steps.shift()?.();
    if (what === "delay") this.delays.shift()?.resolve();
    if (what === "failure") this.steps.shift()?.(new Error("offline"));
    await settle();
  }

  isBusy = () => this.events.length + this.signals.length + this.steps.length + this.delays.length > 0;

  unread = (scope: Scope) => this.state.store.getState().scopes.get(scopeKey(scope));
}

function setUp() {
  const model = new Model();
  const devices = [new Device(model), new Device(model)] as const;
  devices[0].peer = devices[1];
  devices[1].peer = devices[0];
  const broadcast = (event: Event) => {
    for (const device of devices) device.events.push(event);
  };
  const post = (scope: Scope, { own = false, mention = false, clock = 0 } = {}) => {
    const id = `m${model.messages.length}`;
    model.messages.push({ id, scope, own, mention, read: false, deleted: false });
    const tags = [["h", scope.channel]];
    if (scope.thread) tags.push(["e", scope.thread, "", "reply"]);
    if (mention) tags.push(["p", me]);
    broadcast(fakeEvent(id, { tags, pubkey: own ? me : "other", created_at: clock }));
    return id;
  };
  const drain = async (
    order: readonly ("event" | "signal" | "request")[] = ["event", "signal", "request"],
  ) => {
    for (let busy = devices.find((d) => d.isBusy()); busy; busy = devices.find((d) => d.isBusy())) {
      for (const what of [...order, "delay" as const]) await busy.advance(what);
    }
  };
  return { model, devices, broadcast, post, drain };
}

const scope = fc.constantFrom(...scopes);
const device = fc.constantFrom(0 as const, 1 as const);
const step = fc.oneof(
  {
    weight: 4,
    // The clock makes a message late, or dated in the future.
    arbitrary: fc.record({
      post: scope,
      own: fc.boolean(),
      mention: fc.boolean(),
      clock: fc.integer({ min: -900, max: 900 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ mark: scope, device, pick: fc.nat(), unread: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ remove: scope, pick: fc.nat() }) },
  { weight: 1, arbitrary: fc.record({ refresh: device }) },
  {
    weight: 10,
    arbitrary: fc.record({
      advance: fc.constantFrom("event", "signal", "request", "request", "failure", "delay"),
      device,
    }),
  },
);

test("the notice of a push is unread for everyone but the pusher", async () => {
  const { devices, drain } = setUp();
  await drain();
  const notice = (pusher: string) =>
    fakeEvent(pusher, {
      tags: [
        ["h", "a"],
        ["apiary:notice", "git_push"],
        ["pusher", pusher],
      ],
    });
  assert.equal(devices[0].state.receive(notice(me)), undefined);
  assert.ok(devices[0].state.receive(notice("other")));
});

test("two devices reach the model's counts, whatever the clocks and the order of delivery", () =>
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 80, size: "max" }),
      fc.shuffledSubarray(["event", "signal", "request"] as const, { minLength: 3 }),
      async (steps, order) => {
        const { model, devices, broadcast, post, drain } = setUp();
        const pick = (scope: Scope, n: number) => model.in(scope)[n % model.in(scope).length];
        for (const step of steps) {
          if ("post" in step) post(step.post, step.post.thread === "ignored" ? { clock: step.clock } : step);
          else if ("advance" in step) await devices[step.device].advance(step.advance);
          else if ("refresh" in step) devices[step.refresh].state.refresh();
          else if ("mark" in step) {
            const message = pick(step.mark, step.pick)?.id;
            if (message) devices[step.device].state.mark({ ...step.mark, message, unread: step.unread });
          } else {
            const message = pick(step.remove, step.pick);
            if (message) message.deleted = true;
            if (message) broadcast(deletionOf(message.id, message.scope.channel));
          }
        }
        await drain(order);
        for (const scope of scopes) {
          const want = model.unread(scope);
          for (const device of devices) {
            const { unread = 0, mentionIds = [], first, last } = device.unread(scope) ?? {};
            assert.deepEqual(
              { scope, unread, mentionIds, first, last },
              {
                scope,
                unread: want.length,
                mentionIds: want.filter(({ mention }) => mention).map(({ id }) => id),
                first: want[0]?.id,
                last: want.at(-1)?.id,
              },
            );
          }
        }
      },
    ),
    { numRuns: 300, seed: 1 },
  ));

const general = { channel: "a" };

test("live messages are counted without a request, once each and up to the limit", async () => {
  const { devices, post, drain } = setUp();
  await drain();
  const before = devices[0].requests;
  post(general);
  devices[0].events.push(...devices[0].events);
  await drain();
  assert.equal(devices[0].unread(general)?.unread, 1);
  for (let i = 0; i < maxUnread; i++) post(general);
  await drain();
  assert.equal(devices[0].unread(general)?.unread, maxUnread);
  assert.equal(devices[0].requests, before);
});

test("reading the last message clears the count before the relay answers", async () => {
  const { devices, post, drain } = setUp();
  const message = post(general);
  await drain();
  devices[0].state.mark({ ...general, message });
  assert.equal(devices[0].unread(general), undefined);
  const next = post(general);
  await devices[0].advance("event");
  assert.equal(devices[0].unread(general)?.first, next);
});

test("reading to the end needs no new counts", async () => {
  const { devices, post, drain } = setUp();
  await drain();
  const message = post(general);
  await drain();
  const before = devices[0].requests;
  devices[0].state.mark({ ...general, message });
  await drain();
  assert.equal(devices[0].unread(general), undefined);
  assert.equal(devices[0].requests, before + 1);
});

test("a deletion causes no recount, a prompt one or a late one, as far as the tab can tell", async () => {
  const { devices, post, drain } = setUp();
  const [device] = devices;
  const [first = "", second = ""] = [post(general), post(general), post(general)];
  await drain();
  const delaysAfter = (...events: Event[]) => {
    for (const event of events) device.state.receive(event);
    return device.delays.map(({ isCertain }) => isCertain);
  };
  const before = device.requests;
  assert.deepEqual(delaysAfter(fakeEvent("like", { kind: Kind.Reaction }), deletionOf("like")), []);
  assert.deepEqual(delaysAfter(deletionOf("in a read channel", "b")), []);
  assert.deepEqual(delaysAfter(deletionOf("old like"), deletionOf(second)), [false]);
  assert.deepEqual(delaysAfter(deletionOf(first)), [false, true]);
  assert.equal(device.requests, before);
});

test("reading live messages needs no new counts on either device", async () => {
  const { devices, post, drain } = setUp();
  post(general);
  await drain();
  const message = post(general);
  await drain();
  const before = devices.map(({ requests }) => requests);
  devices[0].state.mark({ ...general, message });
  await drain();
  assert.deepEqual(
    devices.map((device, i) => [device.requests - (before[i] ?? 0), device.unread(general)]),
    [
      [1, undefined],
      [0, undefined],
    ],
  );
});

test("a mark that the relay refuses is not repeated", async () => {
  const { devices, post, drain } = setUp();
  const message = post(general);
  await drain();
  devices[0].state.mark({ ...general, message });
  devices[0].steps.shift()?.(new HttpError(403, "blocked"));
  await settle();
  assert.equal(devices[0].isBusy(), false);
  assert.equal(devices[0].unread(general)?.unread, 1);
});

test("a mark that the user asks for returns its undo, or fails and leaves the messages unread", async () => {
  const { devices, post, drain } = setUp();
  const [device] = devices;
  const message = post(general);
  await drain();
  const marks = [
    { ...general, message },
    { ...general, thread: "ignored", follow: true },
  ];
  const failed = assert.rejects(device.state.commit(marks), /offline/);
  await device.advance("failure");
  await failed;
  assert.equal(device.state.follows("ignored"), false);
  await drain();
  assert.equal(device.unread(general)?.unread, 1);

  const saved = device.state.commit([{ ...general, message }]);
  await drain();
  assert.deepEqual(await saved, [{ ...general, thread: undefined, position: "before" }]);
});

test("replies count once the user has written in a thread or is mentioned in it", async () => {
  const { devices, drain } = setUp();
  await drain();
  const { state } = devices[0];
  const reply = (id: string, root: string, fields: Partial<Event> = {}) =>
    state.receive(
      fakeEvent(id, { ...fields, tags: [["h", "a"], ["e", root, "", "reply"], ...(fields.tags ?? [])] }),
    );
  assert.equal(reply("1", "x"), undefined);
  assert.equal(reply("2", "x", { pubkey: me }), undefined);
  assert.equal(reply("3", "x")?.mention, false);
  assert.equal(reply("4", "y", { tags: [["p", me]] })?.mention, true);
  assert.ok(reply("5", "y"));
  state.receive(fakeEvent("z", { pubkey: me }));
  assert.ok(reply("6", "z"));
  assert.equal(devices[0].unread(general), undefined);
});

test("@channel mentions members only, and a workflow does not mention its owner", () => {
  const { state } = setUp().devices[0];
  const receive = (...tags: string[][]) => state.receive(fakeEvent(String(tags), { tags }))?.mention;
  assert.equal(receive(["h", "a"], ["mention", "channel"]), true);
  assert.equal(receive(["h", "visited"], ["mention", "channel"]), undefined);
  assert.equal(receive(["p", me], ["h", "a"], ["buzz:workflow", "true"]), false);
  assert.equal(receive(["p", me], ["h", "a"], ["buzz:workflow", "true"], ["p", me]), true);
});

test("a newly unread scope comes first, and an answer moves no scope", async () => {
  const { devices, post, drain } = setUp();
  const { state } = devices[0];
  const order = () => [...state.store.getState().scopes.values()].map(({ channel }) => channel);
  await drain();
  for (const channel of joined) post({ channel });
  await drain();
  const before = order();
  for (const channels of [["b"], ["a"], undefined]) {
    state.refresh(channels);
    await drain();
    assert.deepEqual(order(), before);
  }
  assert.deepEqual(before, ["b", "a"]);
});
