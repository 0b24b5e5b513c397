import { Button, Group, Loader, Text } from "@mantine/core";
import { useHotkeys } from "@mantine/hooks";
import { MessagesSquare } from "lucide-react";
import { lazy, useEffect } from "react";
import { Redirect, Route, Switch, useLocation } from "wouter";
import { confirmSignOut } from "../account/AccountMenu";
import { ChannelView } from "../chat/ChannelView";
import { openCreateChannel } from "../chat/channelDialogs";
import { Search } from "../chat/Search";
import { HttpError } from "../relay/http";
import { connect, useConnection } from "../relay/socket";
import {
  type Channel,
  channelPath,
  channelPollMs,
  hasJoined,
  syncChannels,
  useChannels,
} from "../state/channels";
import { useCommunityName } from "../state/community";
import { watch } from "../state/messages";
import { syncPeople } from "../state/people";
import { describeError } from "../ui/format";
import { Header, Shell, Welcome } from "../ui/layout";
import { Async, Empty } from "../ui/states";
import { Navigation, UserButton } from "./Navigation";

const Admin = lazy(() => import("../admin/Admin"));
const Workflows = lazy(() => import("../workflows/Workflows"));

/** Further channels get an unread count only after they have been opened. */
const maxWatchedChannels = 200;

let started = false;

function start(relayKey: string) {
  if (started) return;
  started = true;
  syncPeople(relayKey);
  syncChannels();
  connect();
}

/** The signed-in app on a community's host. */
export function Workspace({ relayKey }: { relayKey: string }) {
  const { status, reason } = useConnection();
  const channels = useChannels(channelPollMs);
  useEffect(() => start(relayKey), [relayKey]);
  if (!relayKey)
    return <NoAccess reason="The web app needs a relay key. An operator can set --ingest.relay-key." />;
  if (status === "denied") return <NoAccess reason={reason} />;
  if (channels.error instanceof HttpError && channels.error.status === 403)
    return <NoAccess reason={channels.error} />;
  return (
    <Async result={channels}>
      {(all) => <Screens channels={all.filter((channel) => !channel.archived)} />}
    </Async>
  );
}

function Screens({ channels }: { channels: Channel[] }) {
  const offline = useConnection(({ status }) => status === "offline");
  useShortcuts(channels);
  useEffect(() => {
    const joinedFirst = channels.toSorted((a, b) => Number(hasJoined(b)) - Number(hasJoined(a)));
    for (const { id } of joinedFirst.slice(0, maxWatchedChannels)) watch(id);
  }, [channels]);
  return (
    <Shell title={useCommunityName()} navigation={<Navigation channels={channels} />} footer={<UserButton />}>
      {offline && (
        <Group role="status" justify="center" gap="xs" p={6} bg="var(--highlight)" wrap="nowrap">
          <Loader size={14} />
          <Text data-tone="warn">Reconnecting. Your messages are saved.</Text>
        </Group>
      )}
      <Switch>
        <Route path="/channels/:id/:thread?">
          {({ id, thread }) => <ChannelView key={id} id={id} thread={thread} />}
        </Route>
        <Route path="/search" component={Search} />
        <Route path="/workflows/*?" component={Workflows} />
        <Route path="/admin/*" component={Admin} />
        <Route>
          <Home channels={channels} />
        </Route>
      </Switch>
    </Shell>
  );
}

function useShortcuts(channels: Channel[]) {
  const [path, navigate] = useLocation();
  const step = (offset: number) => {
    const listed = channels.toSorted((a, b) => Number(a.type === "direct") - Number(b.type === "direct"));
    const current = listed.findIndex(({ id }) => id === path.split("/")[2]);
    const next = listed.at((current + offset) % listed.length);
    if (next) navigate(channelPath(next.id));
  };
  useHotkeys(
    [
      ["mod+K", () => navigate("/search")],
      ["alt+ArrowUp", () => step(-1)],
      ["alt+ArrowDown", () => step(1)],
    ],
    [],
  );
}

function Home({ channels }: { channels: Channel[] }) {
  const first = channels.find(({ name }) => name === "general") ?? channels[0];
  if (first) return <Redirect to={channelPath(first.id)} replace />;
  return (
    <>
      <Header title="Welcome" />
      <Empty
        icon={MessagesSquare}
        title="Start the conversation"
        action={<Button onClick={openCreateChannel}>Create the first channel</Button>}
      >
        Channels keep a team, project or topic in one place.
      </Empty>
    </>
  );
}

function NoAccess({ reason }: { reason: unknown }) {
  return (
    <Welcome title="You don't have access" subtitle={describeError(reason)}>
      <Text ta="center">If you have an invite link, open it in this browser.</Text>
      <Button onClick={() => location.reload()}>Try again</Button>
      <Button variant="default" onClick={confirmSignOut}>
        Sign out
      </Button>
    </Welcome>
  );
}
