import { Text } from "@mantine/core";
import { KeyRound } from "lucide-react";
import { useId } from "react";
import { tRich } from "../../i18n";
import { type Event, tagValue } from "../../relay/events";
import { keySuffix } from "../../state/namesakes";
import { useOwnName } from "../../state/people";
import { Time } from "./Message";

/** Names the holder of one key. Following replacements would show both sides under the same name. */
function Holder({ pubkey }: { pubkey: string }) {
  return (
    <Text span inherit fw={600} c="var(--mantine-color-text)">
      <bdi>{useOwnName(pubkey)}</bdi> ({keySuffix(pubkey)})
    </Text>
  );
}

/** Tells a channel that another key can now read it. */
export function KeyNotice({ event }: { event: Event }) {
  const id = useId();
  const type = tagValue(event, "apiary:notice");
  const actor = tagValue(event, "actor");
  const from = <Holder pubkey={tagValue(event, "target")} />;
  const to = <Holder pubkey={tagValue(event, "replacement")} />;
  const moderator = actor && <Holder pubkey={actor} />;
  return (
    <article className="message" tabIndex={-1} aria-labelledby={id}>
      <span className="deleted-icon">
        <KeyRound />
      </span>
      <Text id={id} c="dimmed" style={{ alignSelf: "center" }}>
        {type === "key_replaced" &&
          (moderator
            ? tRich("{moderator} replaced the key of {from}. {to} now has their place here.", {
                moderator,
                from,
                to,
              })
            : tRich("{from} moved their company account to {to}, which now has their place here.", {
                from,
                to,
              }))}
        {type === "taken_over" &&
          tRich("{to} took over the place of {from} here, with the approval of two moderators.", {
            from,
            to,
          })}
        {type === "history_claimed" &&
          (moderator
            ? tRich("{to} now has the place of the imported author {from}, as assigned by {moderator}.", {
                moderator,
                from,
                to,
              })
            : tRich(
                "{to} now has the place of the imported author {from}, after verifying their email address.",
                { from, to },
              ))}{" "}
        <Time event={event} />
      </Text>
    </article>
  );
}
