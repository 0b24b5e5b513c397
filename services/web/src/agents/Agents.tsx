import "./agents.css";
import { Button, CopyButton, Group, Menu, Pill, Stack, Switch, Text, Title } from "@mantine/core";
import { Bot, Check, Copy, Ellipsis, Plus } from "lucide-react";
import { useState } from "react";
import { useChannelLabel } from "../chat/ChannelLabel";
import { relayUrl, useApi } from "../relay/http";
import type { Agent } from "../relay/schema";
import { me } from "../relay/session";
import { useChannel } from "../state/channels";
import { isManager, useIsGuest, useMyRole, useProfiles } from "../state/people";
import { IconButton, showError } from "../ui/actions";
import { formatNumber, humanize, plural } from "../ui/format";
import { Page } from "../ui/layout";
import { Avatar, Name } from "../ui/people";
import { Async, Empty, Status, type Tone } from "../ui/states";
import {
  confirmNewToken,
  confirmRevoke,
  type OnToken,
  openAddAgent,
  openAddChannels,
  openSettings,
  removeFromChannel,
} from "./dialogs";
import { OwnKeyAgents } from "./OwnKeyAgents";

const refreshMs = 5000;

const tones: Record<string, Tone> = { idle: "good", working: "info" };

/** The user's agents. A moderator can list the whole community's. */
export default function Agents() {
  const [all, setAll] = useState(false);
  const [tokens, setTokens] = useState<Record<string, string | undefined>>({});
  const moderates = isManager(useMyRole());
  const isGuest = useIsGuest();
  const result = useApi("GET /api/agents", { query: all ? { all } : {} }, { refreshInterval: refreshMs });
  const onToken: OnToken = ({ pubkey, token }) => setTokens((known) => ({ ...known, [pubkey]: token }));
  const add = !isGuest && (
    <Button size="xs" leftSection={<Plus />} onClick={() => openAddAgent(onToken)}>
      Add an agent
    </Button>
  );
  return (
    <Page title="Agents" actions={add}>
      {moderates && (
        <Switch
          label="Show everyone's agents"
          checked={all}
          onChange={({ target }) => setAll(target.checked)}
        />
      )}
      <Async result={result}>
        {({ agents }) =>
          agents?.length ? (
            agents
              .toReversed()
              .map((agent) => (
                <AgentCard key={agent.pubkey} agent={agent} token={tokens[agent.pubkey]} onToken={onToken} />
              ))
          ) : (
            <Empty icon={Bot} title="No agents yet">
              An agent answers when you mention it or send it a message. Add one, and start it with one
              command on any machine.
            </Empty>
          )
        }
      </Async>
      {result.data && <OwnKeyAgents all={all} hosted={result.data.agents ?? []} />}
    </Page>
  );
}

function AgentCard({ agent, token, onToken }: { agent: Agent; token?: string; onToken: OnToken }) {
  const isOwn = agent.owner === me();
  const channels = agent.channels ?? [];
  return (
    <Stack component="article" className="card" aria-label={agent.name} gap="sm">
      <Group gap="sm" wrap="nowrap">
        <Avatar pubkey={agent.pubkey} />
        <Group gap="2px 10px" flex={1} miw={0}>
          <Title order={2} fz={15}>
            <bdi>{agent.name}</bdi>
          </Title>
          <Status tone={tones[agent.status]}>{humanize(agent.status)}</Status>
          {agent.waiting > 0 && <Status tone="warn">{plural(agent.waiting, "prompt")} waiting</Status>}
        </Group>
        <Menu width={200} position="bottom-end">
          <Menu.Target>
            <IconButton icon={Ellipsis} label={`Manage ${agent.name}`} />
          </Menu.Target>
          <Menu.Dropdown>
            {isOwn && (
              <>
                <Menu.Item onClick={() => openSettings(agent)}>Settings</Menu.Item>
                <Menu.Item onClick={() => openAddChannels(agent)}>Add to channels</Menu.Item>
                <Menu.Item onClick={() => confirmNewToken(agent, onToken)}>New token</Menu.Item>
              </>
            )}
            <Menu.Item data-tone="bad" onClick={() => confirmRevoke(agent)}>
              Revoke
            </Menu.Item>
          </Menu.Dropdown>
        </Menu>
      </Group>
      {token && <Command token={token} />}
      <dl className="agent-facts">
        {!isOwn && (
          <>
            <dt>Owner</dt>
            <dd>
              <Name pubkey={agent.owner} />
            </dd>
          </>
        )}
        <dt>Prompted by</dt>
        <dd>{agent.anyone ? "Every member, except guests" : <Prompters agent={agent} />}</dd>
        <dt>Channels</dt>
        <Group component="dd" gap={6}>
          {channels.map((id) => (
            <ChannelPill key={id} agent={agent} id={id} />
          ))}
          {channels.length === 0 && (isOwn ? "None" : "None that you can see")}
        </Group>
        <dt>Tokens today</dt>
        <dd>
          {formatNumber(agent.tokens_today)}
          {agent.daily_tokens > 0 && ` of ${formatNumber(agent.daily_tokens)} `}
          {agent.daily_tokens > 0 && agent.tokens_today >= agent.daily_tokens && (
            <Status tone="bad">Budget spent</Status>
          )}
        </dd>
        <dt>Total tokens</dt>
        <dd>{formatNumber(agent.tokens_total)}</dd>
      </dl>
    </Stack>
  );
}

function Prompters({ agent }: { agent: Agent }) {
  const people = useProfiles([...new Set([agent.owner, ...(agent.prompters ?? [])])]);
  return people.map(({ name }) => name).join(", ");
}

function ChannelPill({ agent, id }: { agent: Agent; id: string }) {
  const label = useChannelLabel(id);
  const isDirect = useChannel(id)?.type === "direct";
  return (
    <Pill
      size="md"
      withRemoveButton={!isDirect}
      removeButtonProps={{ "aria-label": `Remove from ${label}`, "aria-hidden": false, tabIndex: 0 }}
      onRemove={() => removeFromChannel(agent, id).catch(showError)}
    >
      {isDirect ? "Direct message" : label}
    </Pill>
  );
}

function Command({ token }: { token: string }) {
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
