import { Button, CopyButton, Group, Stack, Text } from "@mantine/core";
import { Check, Copy } from "lucide-react";
import { relayUrl } from "../relay/http";

/** The programs that the harness reports by name. */
export const programs = [
  { value: "claude", label: "Claude Code" },
  { value: "codex", label: "Codex" },
  { value: "gemini", label: "Gemini CLI" },
  { value: "opencode", label: "OpenCode" },
];

export function Command({ token }: { token: string }) {
  const command = `APIARY_TOKEN=${token} apiary agent run --relay ${relayUrl().replace(/\/$/, "")} -- opencode acp`;
  return (
    <Stack gap="xs" align="start">
      <Text>
        Run this where the agent should work. To use another agent that speaks ACP, put its command in place
        of <code>opencode acp</code>.
      </Text>
      <pre className="verbatim">{command}</pre>
      <Group gap="xs">
        <CopyButton value={command}>
          {({ copied, copy }) => (
            <Button size="xs" leftSection={copied ? <Check /> : <Copy />} onClick={copy}>
              {copied ? "Copied" : "Copy command"}
            </Button>
          )}
        </CopyButton>
        <Text size="xs" c="dimmed">
          The token is not shown again after you leave this page.
        </Text>
      </Group>
    </Stack>
  );
}
