// The body of an agent's approval card. The agent chose all of its text, so none of it is Markdown.

import { Text } from "@mantine/core";
import { useChannelLabel } from "../chat/ChannelLabel";
import { parseObject } from "../relay/events";
import { useProfiles } from "../state/people";
import { humanize, showInvisible } from "../ui/format";
import { Name } from "../ui/people";

interface Props {
  agent: string;
  tool?: string;
  arguments?: string;
  /** Whether the relay holds the write, and so knows the arguments. Otherwise the agent reported them. */
  verified?: boolean;
}

export function ToolCall({ agent, tool = "", arguments: input = "", verified }: Props) {
  const unchecked = input
    ? "Reported by the agent. The relay cannot check what it will really run."
    : "The agent did not report its arguments. You cannot tell what it will run.";
  return (
    <>
      <Text>
        <Name pubkey={agent} /> asks for approval: <b>{verified ? humanize(tool) : showInvisible(tool)}</b>
      </Text>
      <Text size="xs" data-tone={verified ? "good" : "warn"}>
        {verified ? "Verified by the relay. An approval allows exactly this." : unchecked}
      </Text>
      {verified ? <HeldWrite json={input} /> : <Verbatim text={input} />}
    </>
  );
}

const Verbatim = ({ text }: { text: string }) =>
  text && <pre className="verbatim">{showInvisible(text)}</pre>;

interface Write {
  channel: string;
  /** The other participants, if the destination is a conversation. */
  to: string[];
  /** Who can read the destination, in the relay's words. */
  readers: string;
  text: string;
  kind: number;
  tags: string[][];
}

function HeldWrite({ json }: { json: string }) {
  const { channel = "", to = [], readers, text = "", kind, tags } = parseObject<Write>(json);
  const place = useChannelLabel(to.length > 0 ? "" : channel);
  const people = useProfiles(to).map(({ name }) => name);
  return (
    <>
      <Text>
        To <b>{people.join(", ") || place}</b>
      </Text>
      {readers && <Text size="sm">Readers: {readers}</Text>}
      <Verbatim text={text} />
      {/* Tags can carry text and files too. */}
      <Text size="xs" c="dimmed">
        Kind {kind}, with tags {showInvisible(JSON.stringify(tags ?? []))}
      </Text>
    </>
  );
}
