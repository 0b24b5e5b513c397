// The sidebar's links to screens that are not conversations.

import { ActionIcon, Menu, Text, UnstyledButton } from "@mantine/core";
import {
  Archive,
  Bookmark,
  BookUser,
  Bot,
  Ellipsis,
  FolderGit2,
  Inbox,
  Keyboard,
  Search,
  Settings,
  UserPlus,
  Workflow,
  Zap,
} from "lucide-react";
import { Link, useLocation } from "wouter";
import { useOpenReportCount } from "../admin/openReports";
import { t, tContext } from "../i18n";
import { script } from "../relay/scripts";
import { ScheduledItem } from "../saved/scheduledNotices";
import { useAttentionCount } from "../state/attention";
import { useChannels } from "../state/channels";
import { useDraftCount } from "../state/drafts";
import { useUnsentCounts } from "../state/outbox";
import { isManager, useIsGuest, useMyRole } from "../state/people";
import { useDueCount } from "../state/saved";
import { showError } from "../ui/actions";

import { NavBadge, NavItem, useCloseDrawer } from "../ui/layout";
import { modifierKey, openShortcuts, openSwitcher } from "./shortcuts";

const loadInvites = script(() => import("../admin/Invites"), "openInvite");

export function SearchLink() {
  return (
    <ActionIcon
      component={Link}
      to="/search"
      aria-label={t("Search")}
      title={t("Search")}
      c="dimmed"
      onClick={useCloseDrawer()}
    >
      <Search />
    </ActionIcon>
  );
}

/** The rows that do not scroll. A screen under More also gets a row while it needs attention. */
export function Destinations() {
  const isAdmin = isManager(useMyRole());
  const attention = useAttentionCount();
  const unsent = useUnsentCounts().overdue;
  const drafts = useDraftCount();
  const due = useDueCount();
  const closeDrawer = useCloseDrawer();
  const jump = () => {
    closeDrawer();
    openSwitcher();
  };
  return (
    <div className="nav-links">
      <UnstyledButton className="nav-item" onClick={jump}>
        <Zap />
        <Text span inherit flex={1}>
          {t("Jump to…")}
        </Text>
        <Text span size="xs" c="dimmed" visibleFrom="sm" aria-hidden>
          {modifierKey()} K
        </Text>
      </UnstyledButton>
      <NavItem to="/inbox" icon={<Inbox />} label={t("Inbox")}>
        {unsent > 0 && (
          <Text span size="xs" c="var(--accent)">
            {t("{count, number} unsent", { count: unsent })}
          </Text>
        )}
        {drafts > 0 && unsent === 0 && (
          <Text span size="xs">
            {t("{count, plural, one {# draft} other {# drafts}}", { count: drafts })}
          </Text>
        )}
        <NavBadge count={attention} label={tContext("after a number", "new")} />
      </NavItem>
      <MoreMenu isAdmin={isAdmin} />
      {due > 0 && (
        <NavItem to="/saved" icon={<Bookmark />} label={tContext("screen", "Saved")}>
          <NavBadge count={due} label={tContext("after a number", "due")} />
        </NavItem>
      )}
      <ScheduledItem />
      {isAdmin && <OpenReports />}
    </div>
  );
}

function OpenReports() {
  const count = useOpenReportCount();
  if (count === 0) return null;
  return (
    <NavItem to="/admin" icon={<Settings />} label={tContext("administration pages", "Admin")}>
      <NavBadge
        count={count}
        label={tContext("after a number", "{count, plural, one {open report} other {open reports}}", {
          count,
        })}
      />
    </NavItem>
  );
}

function MoreMenu({ isAdmin }: { isAdmin: boolean }) {
  const isGuest = useIsGuest();
  const hasArchived = useChannels().data?.some(({ archived }) => archived);
  const [location] = useLocation();
  const closeDrawer = useCloseDrawer();
  const invite = () => {
    closeDrawer();
    loadInvites().then(({ openInvite }) => openInvite(), showError);
  };
  const screens = [
    { to: "/saved", icon: Bookmark, label: tContext("screen", "Saved") },
    { to: "/people", icon: BookUser, label: tContext("directory", "People") },
    { to: "/agents", icon: Bot, label: t("Agents"), hidden: isGuest },
    { to: "/workflows", icon: Workflow, label: t("Workflows") },
    { to: "/repositories", icon: FolderGit2, label: t("Repositories") },
    { to: "/archive", icon: Archive, label: t("Archived channels"), hidden: !hasArchived },
    { to: "/admin", icon: Settings, label: tContext("administration pages", "Admin"), hidden: !isAdmin },
  ].filter(({ hidden }) => !hidden);
  return (
    <Menu position="bottom-start" width="target" offset={2}>
      <Menu.Target>
        <UnstyledButton className="nav-item" data-current={screens.some(({ to }) => location.startsWith(to))}>
          <Ellipsis />
          {t("More")}
        </UnstyledButton>
      </Menu.Target>
      <Menu.Dropdown>
        {screens.map(({ to, icon: Icon, label }) => (
          <Menu.Item key={to} component={Link} to={to} leftSection={<Icon />} onClick={closeDrawer}>
            {label}
          </Menu.Item>
        ))}
        <Menu.Divider />
        {isAdmin && (
          <Menu.Item leftSection={<UserPlus />} onClick={invite}>
            {t("Invite")}
          </Menu.Item>
        )}
        <Menu.Item
          leftSection={<Keyboard />}
          onClick={() => {
            closeDrawer();
            openShortcuts();
          }}
        >
          {t("Keyboard shortcuts")}
        </Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}
