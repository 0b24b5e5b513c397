import { expect } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { link, message, openAs, test } from "./fixtures";

const concurrency = 10;

/** Runs task for 0 to count - 1, a few at a time. */
async function times<T>(count: number, task: (i: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  for (let start = 0; start < count; start += concurrency) {
    const length = Math.min(concurrency, count - start);
    results.push(...(await Promise.all(Array.from({ length }, (_, i) => task(start + i)))));
  }
  return results;
}

/** Counts the events anywhere in a JSON text. */
const countEvents = (json: string) => json.match(/"sig":/g)?.length ?? 0;

test("a member of 14 of 200 channels reloads with at most 15 requests and 500 events", async ({
  owner,
  newPage,
}) => {
  const channel = (i: number) => (i === 0 ? "general" : `channel-${i}`);
  const members = await times(299, (i) => owner.addMember(`Member ${i}`));
  const author = (i: number) => members[1 + (i % 298)] as Client;
  const sam = members[0] as Client;
  await times(200, (i) => owner.publish(Kind.CreateChannel, { h: channel(i), name: channel(i) }));
  await times(14, (i) => sam.publish(Kind.JoinRequest, { h: channel(i) }));
  await times(199, (i) => author(i).publish(Kind.Chat, { h: channel(i + 1) }, "Hello"));
  await times(60, (i) => author(i).publish(Kind.Chat, { h: "general" }, `Message **${i}**`));
  await owner.publish(Kind.Chat, { h: "general" }, "the latest");
  await sam.post("/api/read", { marks: [{ channel: "general" }] });

  const page = await openAs(await newPage(), sam);
  const loaded = async () => {
    await expect(message(page, "the latest")).toBeInViewport();
    await expect(link(page, "1 unread")).toHaveCount(13);
    await expect(page.getByRole("log")).not.toContainText("npub1");
  };
  await loaded();

  const requests: string[] = [];
  const bodies: Promise<string>[] = [];
  page.on("request", (request) => {
    if (request.resourceType() !== "fetch") return;
    requests.push(`${new URL(request.url()).pathname} ${request.postData()?.slice(0, 60) ?? ""}`);
    bodies.push(request.response().then((response) => response?.text() ?? ""));
  });
  const typingIn: string[] = [];
  page.on("websocket", (socket) => {
    socket.on("framesent", ({ payload }) => {
      const [label, , ...filters] = JSON.parse(String(payload));
      for (const filter of label === "REQ" ? filters : [])
        if (filter.kinds?.includes(Kind.Typing)) typingIn.push(...filter["#h"]);
    });
    socket.on(
      "framesent",
      ({ payload }) =>
        /^\["(REQ|COUNT)"/.test(String(payload)) && requests.push(String(payload).slice(0, 80)),
    );
    socket.on("framereceived", ({ payload }) => bodies.push(Promise.resolve(String(payload))));
  });
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Performance.enable", { timeDomain: "threadTicks" });
  await page.reload();
  await loaded();
  // A live message comes after everything that the page has asked for.
  await owner.publish(Kind.Chat, { h: channel(1) }, "live");
  await expect(link(page, "2 unread")).toBeVisible();

  const { metrics } = await devtools.send("Performance.getMetrics");
  const seconds = metrics.find(({ name }) => name === "TaskDuration")?.value.toFixed(2);
  const events = countEvents((await Promise.all(bodies)).join());
  console.log(`reload: ${requests.length} requests, ${events} events, ${seconds} s of main-thread CPU`);
  expect(requests.length, requests.join("\n")).toBeLessThanOrEqual(15);
  expect(new Set(typingIn).size, "typing is followed only in the channel on screen").toBe(1);
  expect(events).toBeGreaterThan(50);
  expect(events).toBeLessThanOrEqual(500);
});

test("a member of more channels than one subscription takes gets live messages", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  const channel = (i: number) => `channel-${String(i).padStart(4, "0")}`;
  await times(1030, (i) => owner.publish(Kind.CreateChannel, { h: channel(i), name: channel(i) }));
  const page = await openAs(await newPage(), owner);
  await expect(page.getByText("No messages yet")).toBeVisible();
  for (const h of [channel(1), channel(1029)]) {
    await sam.publish(Kind.Chat, { h }, "Hello");
    await expect(link(page, `${h} 1 unread`)).toBeAttached();
  }
});
