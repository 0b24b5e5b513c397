import { VisuallyHidden } from "@mantine/core";
import { Inbox } from "lucide-react";
import { useAttentionCount } from "../state/attention";
import { formatCount } from "../ui/format";
import { NavItem } from "../ui/layout";

export function InboxLink() {
  const count = useAttentionCount();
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
