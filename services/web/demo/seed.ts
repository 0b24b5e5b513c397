import { randomUUID } from "node:crypto";
import { Kind, now } from "../src/relay/events";
import type { Client } from "./client";

const deployWorkflow = `name: Production deploy
description: Post "!deploy" to ask the channel for a second pair of eyes.
trigger:
  on: message_posted
  filter: str_starts_with(trigger_text, '!deploy')
steps:
  - id: acknowledge
    name: Acknowledge the request
    action: add_reaction
    emoji: 👀
  - id: gate
    name: Wait for a review
    action: request_approval
    from: any
    prevent_self_approval: true
    message: Deploy checkout 2.4.0 to production?
    timeout: 3d
  - id: rollout
    name: Roll out
    action: delay
    duration: 2s
  - id: announce
    name: Tell the channel
    action: send_message
    text: 🚀 **checkout 2.4.0** is live.
`;

const standupWorkflow = `name: Daily standup
description: Starts a thread every weekday morning.
trigger:
  on: schedule
  cron: 0 9 * * 1-5
steps:
  - id: ask
    action: send_message
    text: What are you working on today?
`;

const patch = `Found it. We retried without backoff, so every timeout tripled the load:
\`\`\`go
err := charge(ctx, order)
if isTimeout(err) {
	return backoff("payments", 3)
}
\`\`\``;

const channels = {
  general: "Launch week: checkout 2.4 ships today",
  engineering: "Design discussions and code review",
  incidents: "All systems normal",
  random: "Everything else",
};

const diff = `--- a/payments/retry.go
+++ b/payments/retry.go
@@ -12,3 +12,4 @@
 func delay(attempt int) time.Duration {
-	return base << attempt
+	limit := base << attempt
+	return limit/2 + rand.N(limit/2)
 }
`;

const canvas = `# Launch checklist

Owners update this page as they go. Questions belong in #engineering.

## Before the deploy

- [x] Load test at twice the peak
- [x] Retry with backoff and jitter
- [ ] Second approval

## Rollback

Run \`deploy checkout 2.3.9\`, and post in #incidents.
`;

/** Adds a repository, a diff, a canvas and a forum. */
async function seedDocuments(owner: Client, author: Client, reviewer: Client) {
  await author.publish(Kind.GitRepository, {
    d: "checkout",
    "buzz-channel": "engineering",
    description: "The checkout service",
  });
  await reviewer.publish(
    Kind.MessageDiff,
    {
      h: "engineering",
      repo: `${owner.origin}/git/${author.pubkey}/checkout`,
      commit: "9f2c41d7be03",
      file: "payments/retry.go",
      description: "Add jitter to payment retries",
    },
    diff,
  );
  await owner.publish(Kind.Canvas, { h: "general" }, canvas);

  const h = "proposals";
  await owner.publish(Kind.CreateChannel, { h, name: h, about: "Ideas to vote on", channel_type: "forum" });
  const e = await author.publish(
    Kind.ForumPost,
    { h },
    "# Send receipts from a queue\n\nCheckout would no longer wait for the mail server.",
  );
  await owner.publish(Kind.ForumComment, { h, e: [e, "", "reply"] }, "Agreed, if we alert on its depth.");
  for (const voter of [owner, reviewer]) await voter.publish(Kind.ForumVote, { h, e }, "+");
  await owner.publish(Kind.ForumPost, { h }, "# No deploys on Fridays\n\nLet's try it for **one month**.");
}

/** Fills an empty community with people, conversations, a report and a run that awaits approval. */
export async function seed(owner: Client) {
  await owner.describeCommunity("Meadow Labs", "Where the Meadow team and its agents get work done.");
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya Chen", about: "Engineering lead" }));
  const priya = await owner.addMember("Priya Nair", "Site reliability", "admin");
  const tomas = await owner.addMember("Tomás Rivera", "Payments");
  const noor = await owner.addMember("Noor Haddad", "Platform");
  const spammer = await owner.addMember("Dale Deals");
  for (const [h, about] of Object.entries(channels)) {
    await owner.publish(Kind.CreateChannel, { h, name: h, about });
    for (const member of [priya, tomas, noor]) await member.publish(Kind.JoinRequest, { h });
  }

  let clock = now() - 12 * 60; // the relay rejects messages that are over 15 minutes old
  const say = (author: Client, h: string, text: string, tags = {}) => {
    clock += 55;
    return author.publish(Kind.Chat, { h, ...tags }, text, clock);
  };

  await say(priya, "incidents", "**Resolved:** checkout was slow for 18 minutes. No orders were lost.", {
    imeta: await priya.upload("postmortem.md", "# Checkout latency\n\nRetries amplified a brief outage.\n"),
  });
  await say(
    tomas,
    "engineering",
    "Plan for next sprint:\n1. Add a retry budget\n2. Move receipts to a queue",
  );
  await say(priya, "engineering", "> Add a retry budget\n\nYes please. I can pair on that.");
  const spam = await say(spammer, "random", "Buy 10,000 followers today! Message me for prices.");
  await priya.publish(Kind.Report, { e: [spam, "spam"], p: spammer.pubkey }, "Third time this week.");

  await say(priya, "general", "The write-up of yesterday's slowdown is ready for review.", {
    imeta: await priya.upload("timeline.md", "# Timeline\n\n14:02 Alerts fired.\n14:20 Recovered.\n"),
  });
  await say(
    owner,
    "general",
    "Morning! One blocker left for launch. @Tomás Rivera, any luck with the slow checkouts?",
    { p: tomas.pubkey },
  );
  const fix = await say(tomas, "general", patch);
  await owner.publish(Kind.UpdatePinList, { h: "general", e: fix });
  const inThread = { e: [fix, "", "reply"] };
  await say(
    noor,
    "general",
    "I reviewed the patch:\n- All **214** tests pass\n- `charge` is idempotent, so retries are safe\n- Consider adding jitter",
    inThread,
  );
  await say(tomas, "general", "Good call. Jitter added.", inThread);
  await say(priya, "general", "Staging p99 dropped from 2.1 s to **180 ms**. Ship it!", inThread);
  for (const fan of [owner, priya]) await fan.publish(Kind.Reaction, { h: "general", e: fix }, "🎉");
  await noor.publish(Kind.Reaction, { h: "general", e: fix }, "✅");

  await seedDocuments(owner, tomas, noor);

  await priya.publish(Kind.Workflow, { d: randomUUID(), h: "engineering" }, standupWorkflow);
  await owner.publish(Kind.Workflow, { d: randomUUID(), h: "general" }, deployWorkflow);
  await say(priya, "general", "!deploy checkout 2.4.0");
  return { priya, tomas };
}
