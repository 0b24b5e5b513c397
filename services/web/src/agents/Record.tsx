import { Text } from "@mantine/core";
import useSWRImmutable from "swr/immutable";
import { type Event, Kind, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { Async } from "../ui/states";
import { Steps } from "./Steps";

/** The stored steps that led to an agent's reply. */
export default function Record({ reply }: { reply: Event }) {
  const filter = { kinds: [Kind.TurnRecord], "#h": [tagValue(reply, "h")], "#e": [reply.id] };
  const result = useSWRImmutable(["record", reply.id], () => query(filter));
  // The row must grow in one step. After a small step, the list would follow its bottom again.
  if (result.isLoading) return null;
  return (
    <section className="card record" aria-label="Agent's steps">
      <Async result={result}>
        {([record]) =>
          record ? <Steps turn={JSON.parse(record.content)} /> : <Text c="dimmed">No steps are stored.</Text>
        }
      </Async>
    </section>
  );
}
