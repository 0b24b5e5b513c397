import "./agents.css";
import { Group, Loader, Text } from "@mantine/core";
import { Circle, CircleCheck, CircleDot, CircleX, type LucideIcon, Square } from "lucide-react";
import { Link } from "wouter";
import { api } from "../relay/http";
import { me } from "../relay/session";
import { useOwner } from "../state/agents";
import { channelPath } from "../state/channels";
import type { Step, Turn } from "../state/turns";
import { ActionButton } from "../ui/actions";
import { Avatar, Name } from "../ui/people";
import type { Tone } from "../ui/states";
import type { WorkProps } from ".";

/** A running turn: its plan, tool calls and reply so far. */
export default function Work({ turn, channel, thread, brief }: WorkProps & { turn: Turn }) {
  const owner = useOwner(turn.agent);
  if (!owner) return null;
  const title = (
    <span>
      <Name pubkey={turn.agent} /> is working
    </span>
  );
  const spinner = <Loader type="dots" size={18} flex="none" aria-hidden />;
  if (brief) {
    return (
      <Link className="thread-link" to={channelPath(channel, thread)}>
        {spinner}
        {title}
      </Link>
    );
  }
  const stop = () => api("POST /api/turns/{turn}/stop", { path: { turn: turn.turn } });
  return (
    <section className="card work" aria-label="Agent's progress">
      <Group gap="xs" wrap="nowrap" mih={30}>
        <Avatar pubkey={turn.agent} size={20} />
        <Text role="status" fw={600} truncate>
          {title}
        </Text>
        {spinner}
        {[turn.asker, owner].includes(me()) && (
          <ActionButton ml="auto" flex="none" leftSection={<Square />} action={stop}>
            Stop
          </ActionButton>
        )}
      </Group>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need focus to scroll */}
      <div className="work-details" tabIndex={0}>
        <div>
          <Steps title="Plan" steps={turn.plan} />
          <Steps title="Tool calls" steps={turn.tools} />
          {turn.text && <p dir="auto">{turn.text}</p>}
        </div>
      </div>
    </section>
  );
}

type Mark = [icon: LucideIcon, label: string, tone: Tone];

const pending: Mark = [Circle, "Pending", "neutral"];
const marks = new Map<string, Mark>([
  ["in_progress", [CircleDot, "In progress", "info"]],
  ["completed", [CircleCheck, "Completed", "good"]],
  ["failed", [CircleX, "Failed", "bad"]],
]);

function Steps({ title, steps }: { title: string; steps: Step[] }) {
  if (steps.length === 0) return null;
  return (
    <>
      <h3>{title}</h3>
      <ol aria-label={title}>
        {steps.map((step, index) => {
          const [Icon, label, tone] = marks.get(step.status) ?? pending;
          return (
            <li key={index}>
              <Icon role="img" aria-label={label} data-tone={tone} />
              <bdi>{step.title}</bdi>
            </li>
          );
        })}
      </ol>
    </>
  );
}
