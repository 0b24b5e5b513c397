import { VisuallyHidden } from "@mantine/core";
import { Inbox } from "lucide-react";
import { useMutedChannels } from "../state/mute";
import { total, useUnreadScopes } from "../state/unread";
import { formatCount } from "../ui/format";
import { NavItem } from "../ui/layout";
import { inboxCount } from "./counts";

export function InboxLink() {
  const muted = useMutedChannels();
  const count = useUnreadScopes((scopes) =>
    total(scopes, (scope) => inboxCount(scope, muted.includes(scope.channel))),
  );
  return (
    <NavItem to="/inbox" icon={<Inbox />} label="Inbox">
      {count > 0 && (
        <span className="unread" data-urgent>
          {formatCount(count)}
          <VisuallyHidden> new</VisuallyHidden>
        </span>
      )}
    </NavItem>
  );
}
