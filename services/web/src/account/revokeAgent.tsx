import { TextInput } from "@mantine/core";
import { decode } from "nostr-tools/nip19";
import { isHex32, Kind } from "../relay/events";
import { publish } from "../relay/socket";
import { openForm, showSuccess, showWarning } from "../ui/actions";

/** Parses a public key, in hex or as npub. */
export function parseKey(text: string): string {
  if (isHex32(text)) return text;
  // The decoder's message would display a secret key that was pasted by mistake.
  const decoded = text.startsWith("npub1") ? decode(text) : undefined;
  if (decoded?.type !== "npub") throw new Error("Enter a public key that starts with npub1.");
  return decoded.data;
}

export function openRevokeAgent() {
  openForm({
    title: "Revoke an agent",
    body: (
      <TextInput
        name="key"
        label="Public key of the agent"
        description="Use this if the agent's key has leaked. It cannot be undone."
        required
        data-autofocus
      />
    ),
    submit: "Revoke agent",
    destructive: true,
    onSubmit: async (field) => {
      const { banned } = await publish(Kind.RevokeAgent, [["p", parseKey(field("key"))]]);
      if (banned) showSuccess("The agent was revoked and its key was banned.");
      else showWarning("The key cannot become your agent. It was not banned, because it is not one now.");
    },
  });
}
