// The demo's agents. Only their decisions are scripted: the harness, the relay's tools and Git are real.
// Usage: main.mjs Pilot|Scout [PAUSE_MS]

import { existsSync } from "node:fs";
import { appendFile, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { serve } from "./acp.mjs";

const [name, pauseMs = 0] = process.argv.slice(2);

/** Gives people the time to read a step. */
const pause = () => setTimeout(Number(pauseMs));

const help =
  "I follow a script, and have no model. Ask Pilot in #engineering to **fix** the retry delay, or send one " +
  "of us the direct message **What did I miss?**";

/** The harness starts the program in a checkout if the repository belongs to the thread's channel. */
const checkoutOf = (turn) => (existsSync(join(turn.cwd, ".git")) ? turn.cwd : join(turn.cwd, "checkout"));

/** Returns a function that runs a command in the thread's checkout, which it clones if necessary. */
async function openCheckout(turn) {
  const url = turn.background.match(/http\S+\/git\/\w+\/checkout/)?.[0];
  if (!url) throw new Error("I cannot read the repository checkout from here");
  if (!existsSync(checkoutOf(turn))) {
    const clone =
      'git clone "$URL" && cd checkout && (git switch "$AGENT_BRANCH" 2>/dev/null || git switch -c "$AGENT_BRANCH")';
    await turn.shell("git clone checkout", clone, { URL: url });
  }
  return (command) => turn.shell(command, `cd "$DIR" && ${command}`, { DIR: checkoutOf(turn) });
}

async function commitAndPush(turn, run, subject) {
  await run(`git commit -am "${subject}"`);
  let push = await run("git push origin HEAD");
  if (push.text.includes("request_push")) {
    await turn.tool("Ask to push to another channel", "request_push", { repository: "checkout" });
    push = await run("git push origin HEAD");
  }
  if (!push.ok) throw new Error("the relay refused my push");
}

const plan = ["Look for earlier reports", "Fix the delay", "Push a branch for review"];

async function fix(turn) {
  turn.plan(plan, 0);
  await pause();
  const report = await turn.tool("Read #security", "read_channel", { channel: "security" });
  turn.plan(plan, 1);
  turn.say("Let me look at the code.");
  await pause();
  const run = await openCheckout(turn);
  const path = join(checkoutOf(turn), "payments/retry.go");
  const source = await readFile(path, "utf8");
  if (!source.includes("<< attempt")) return "That fix is already there. Ask me to **document** it.";
  await writeFile(path, source.replace("<< attempt", "<< min(attempt, 6)"));
  await run("git diff");
  turn.plan(plan, 2);
  await pause();
  await commitAndPush(turn, run, "Keep the retry delay from overflowing");
  turn.plan(plan, 3);
  const caveat = report.ok ? "" : " I could not check #security for reports, because it is private.";
  return `The shift overflowed after 36 attempts, so I capped it.${caveat} @Scout please review my branch.`;
}

async function document(turn) {
  const run = await openCheckout(turn);
  await appendFile(join(checkoutOf(turn), "README.md"), "\nA retry waits for 5 seconds at most.\n");
  await commitAndPush(turn, run, "Document the longest retry delay");
  return "The README states the limit now.";
}

async function announce(turn) {
  const text = "A fix for the retry delay is ready for review.";
  const { ok } = await turn.tool("Post in #incidents", "send_message", { channel: "incidents", text });
  return `The branch is ready to merge${ok ? ", and I told #incidents" : ""}.`;
}

async function review(turn) {
  const run = await openCheckout(turn);
  await pause();
  const { text } = await run("git diff origin/main...HEAD");
  return text.includes("min(attempt") ? "Looks right: the delay stays within 5 seconds." : "I see no change.";
}

async function catchUp(turn) {
  const { ok, text } = await turn.tool("List unread messages", "catch_up");
  return ok
    ? `A model would summarize this:\n\`\`\`\`\n${text}\n\`\`\`\``
    : "Ask me that in a direct message.";
}

/** The first pattern that matches a prompt selects the script. */
const scripts = {
  Pilot: [
    [/^Looks right/, announce],
    [/document/i, document],
    [/fix/i, fix],
  ],
  Scout: [
    [/review/i, review],
    [/investigate/, () => "Both workers are stuck on one malformed receipt. I propose to set it aside."],
    [/is approved/, () => "Done. The queue went from **4,210** receipts to 0."],
  ],
};

serve((turn) => {
  const [, script] =
    [...scripts[name], [/miss/i, catchUp]].find(([pattern]) => pattern.test(turn.message)) ?? [];
  return script ? script(turn) : help;
});
