import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { type Event, Kind, now, tagValue } from "../src/relay/events";
import type { Client } from "./client";

const h = "incidents";

const triageWorkflow = `name: Alert triage
description: Asks Scout to investigate each new alert, and a person to approve the fix.
trigger:
  on: message_posted
  filter: trigger_webhook == 'Alertmanager' && !trigger_is_reply
steps:
  - id: ask
    name: Ask Scout
    action: send_message
    reply_in_thread: true
    text: "@Scout investigate this alert and propose a fix."
  - id: gate
    name: Wait for a review
    action: request_approval
    from: any
    prevent_self_approval: true
    message: Apply the fix that Scout proposes?
  - id: fix
    name: Apply the fix
    action: send_message
    reply_in_thread: true
    text: "@Scout the fix is approved. Apply it."
`;

/** Returns a notification in the format of Alertmanager's webhook receiver. */
const notification = (status: string) => ({
  version: "4",
  groupKey: '{}:{alertname="ReceiptQueueBacklog"}',
  status,
  alerts: [
    {
      status,
      fingerprint: "5f1c0a7be2d94c38",
      labels: { alertname: "ReceiptQueueBacklog", service: "receipts", severity: "critical" },
      annotations: { summary: "Receipts have been queued for more than 5 minutes." },
    },
  ],
});

/** Waits for an event, and then for the next second, so that whatever follows sorts after it. */
export async function awaitEvent(reader: Client, kind: number, text: string): Promise<Event> {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await setTimeout(200)) {
    const events = await reader.post<Event[]>("/query", [{ kinds: [kind] }]);
    const found = events.find((event) => event.content.includes(text));
    if (found && found.created_at < now()) return found;
  }
  throw new Error(`no event contains "${text}"`);
}

/** Plays one incident, from the alert to its resolution. The agent Scout must be running. */
export async function seedIncident(owner: Client, approver: Client) {
  const { url } = await owner.post<{ url: string }>("/api/webhooks", { channel: h, name: "Alertmanager" });
  await owner.publish(Kind.Workflow, { d: randomUUID(), h }, triageWorkflow);
  await owner.callWebhook(url, notification("firing"));
  await awaitEvent(owner, Kind.Chat, "I propose");
  const approval = await awaitEvent(owner, Kind.ApprovalRequested, "Apply the fix");
  await approver.publish(
    Kind.GrantApproval,
    { d: tagValue(approval, "d") },
    "Checked the receipt. Go ahead.",
  );
  await awaitEvent(owner, Kind.Chat, "The queue went");
  await owner.callWebhook(url, notification("resolved"));
}
