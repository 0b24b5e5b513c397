import { Stack, Text, UnstyledButton } from "@mantine/core";
import useSWRInfinite from "swr/infinite";
import { type Event, Kind } from "../relay/events";
import { query } from "../relay/http";
import { formatDateTime, plural } from "../ui/format";
import { Author } from "../ui/people";
import { ShowMore } from "../ui/ShowMore";
import { Async } from "../ui/states";

const pageSize = 20;

/** Lists the versions of a channel's canvas, newest first. */
export function Versions({ channel, onPick }: { channel: string; onPick(version: Event): void }) {
  const filterAfter = (_: number, previous: Event[] | null) => ({
    kinds: [Kind.Canvas],
    "#h": [channel],
    limit: pageSize,
    until: previous?.at(-1)?.created_at,
    before_id: previous?.at(-1)?.id,
  });
  const result = useSWRInfinite(filterAfter, (filter) => query(filter));
  return (
    <Async result={result}>
      {(pages) => (
        <Stack>
          <ol className="card listing">
            {pages.flat().map((version) => (
              <li key={version.id}>
                <UnstyledButton className="listing-main" onClick={() => onPick(version)}>
                  <Stack gap={2}>
                    <Author message={version} />
                    <Text size="xs" c="dimmed">
                      {formatDateTime(version.created_at)} ·{" "}
                      {version.content ? plural(version.content.length, "character") : "Empty"}
                    </Text>
                  </Stack>
                </UnstyledButton>
              </li>
            ))}
          </ol>
          {pages.at(-1)?.length === pageSize && <ShowMore onClick={() => result.setSize(pages.length + 1)} />}
        </Stack>
      )}
    </Async>
  );
}
