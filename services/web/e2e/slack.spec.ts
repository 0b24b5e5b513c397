import { mkdirSync, writeFileSync } from "node:fs";
import { crc32 } from "node:zlib";
import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { replica, run } from "./cluster";
import { link, message, openAs, test } from "./fixtures";

/** Encodes little-endian 32-bit fields. */
const words = (...values: number[]) => Buffer.from(Uint32Array.from(values).buffer);

/** Returns an uncompressed ZIP file. */
function zip(files: Record<string, unknown>): Buffer {
  let body = Buffer.alloc(0);
  const directory = Object.entries(files).map(([path, value]) => {
    const name = Buffer.from(path);
    const data = Buffer.from(typeof value === "string" ? value : JSON.stringify(value));
    const header = Buffer.concat([
      Buffer.alloc(10),
      words(crc32(data), data.length, data.length, name.length),
    ]);
    const offset = words(body.length);
    body = Buffer.concat([body, words(0x04034b50), header, name, data]);
    return Buffer.concat([words(0x02014b50), Buffer.alloc(2), header, Buffer.alloc(10), offset, name]);
  });
  const list = Buffer.concat(directory);
  const end = words(0x06054b50, 0, directory.length * 0x10001, list.length, body.length);
  return Buffer.concat([body, list, end, Buffer.alloc(2)]);
}

const file = { id: "F1", name: "plan.txt", url_private: "https://files.slack.com/plan.txt" };

const slackExport = {
  "users.json": [{ id: "U1", name: "ann", real_name: "Ann Lee" }],
  "channels.json": [{ id: "C1", name: "launch", members: ["U1"] }],
  "launch/2020-09-13.json": [
    { user: "U1", ts: "1600000000.000001", text: "The *plan*", files: [file] },
    { bot_id: "B1", username: "CI", subtype: "bot_message", ts: "1600000000.000002", text: "Done, <@U1>" },
  ],
};

test("messages from Slack show their authors, and files that a later import adds", async ({
  owner,
  newPage,
}) => {
  const dir = test.info().outputPath();
  mkdirSync(dir, { recursive: true });
  const services = ["--ingest", replica("ingest").address, "--media", replica("media").address];
  const flags = [...services, "--work-dir", dir, "--url", owner.origin, "--no-downloads"];
  for (const uploads of [{}, { "__uploads/F1/plan.txt": "Ship on Friday" }]) {
    writeFileSync(`${dir}/export.zip`, zip({ ...slackExport, ...uploads }));
    run("bin/apiary", "import", "slack", new URL(owner.origin).hostname, `${dir}/export.zip`, ...flags);
  }
  const [first] = await owner.post<{ tags: string[][] }[]>("/query", [{ kinds: [Kind.Chat] }]);
  await owner.publish(Kind.JoinRequest, { h: first?.tags[0]?.[1] ?? "" });
  const page = await openAs(await newPage(), owner);

  await link(page, "launch").click();
  await expect(page.getByRole("article")).toContainText([
    /Ann Lee.*From Slack.*The plan/s,
    /CI.*Bot.*From Slack.*Done, @Ann Lee/s,
  ]);
  await expect(message(page, "The plan").getByRole("button", { name: "plan.txt" })).toBeVisible();
});
