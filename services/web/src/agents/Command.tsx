import { Button, CopyButton, Group, NativeSelect, Stack, Text } from "@mantine/core";
import { Check, Copy } from "lucide-react";
import { useState } from "react";
import { relayUrl } from "../relay/http";

/** The programs that "apiary agent run" knows by name, with their npm packages and their keys' variables. */
export const programs = [
  {
    value: "claude",
    label: "Claude Code",
    npm: "@agentclientprotocol/claude-agent-acp",
    key: "ANTHROPIC_API_KEY",
  },
  { value: "codex", label: "Codex", npm: "@agentclientprotocol/codex-acp", key: "OPENAI_API_KEY" },
  { value: "gemini", label: "Gemini CLI", npm: "@google/gemini-cli", key: "GEMINI_API_KEY" },
  { value: "opencode", label: "OpenCode", npm: "opencode-ai", key: "ANTHROPIC_API_KEY" },
];

const options = [
  ...programs.map(({ value, label }) => ({ value, label })),
  { value: "", label: "Another ACP program" },
];

/** The command that starts an agent's harness. */
export function Command({ token }: { token: string }) {
  const [name, setName] = useState("claude");
  const program = programs.find(({ value }) => value === name);
  const run = `APIARY_TOKEN=${token} apiary agent run --relay ${relayUrl().replace(/\/$/, "")}`;
  const command = program ? `${program.key}=YOUR_KEY ${run} ${name}` : `${run} -- PROGRAM`;
  return (
    <Stack gap="xs" align="start">
      <NativeSelect
        label="Run it with"
        data={options}
        value={name}
        onChange={({ target }) => setName(target.value)}
      />
      <Text>
        The agent's machine needs <code>apiary</code>, which is the program that runs this relay. Build it
        with <code>make build</code>, and add <code>bin/</code> to your <code>PATH</code>.{" "}
        {program && (
          <>
            Install {program.label} with <code>npm install -g {program.npm}</code>.{" "}
          </>
        )}
        Then run:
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
