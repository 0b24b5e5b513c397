import "./chat.css";
import { Button, Text } from "@mantine/core";
import { Bell, BellOff, Lock, X } from "lucide-react";
import { use, useEffect, useState } from "react";
import { AgentWork } from "../../agents";
import { t } from "../../i18n";
import { watchActivity } from "../../state/activity";
import { type Channel, useChannel, useChannelLoading } from "../../state/channels";
import { showScope } from "../../state/links";
import { watch } from "../../state/messages";
import type { Order } from "../../state/ranking";
import { setFollowing, useFollows } from "../../state/unread";
import { IconButton, quietButton, showError } from "../../ui/actions";
import { Boundary } from "../../ui/Boundary";
import { ChannelLabel } from "../../ui/ChannelLabel";
import { BackButton, Header, PaneTitle } from "../../ui/layout";
import { Empty, Loading } from "../../ui/states";
import { Composer } from "../composer/Composer";
import { ForumTabs } from "../content/ForumPost";
import { Audience } from "../members/Audience";
import { ChannelHeader } from "./ChannelHeader";
import { MessageList } from "./MessageList";
import { RankedPosts } from "./RankedPosts";
import { useTypeAnywhere } from "./useTypeAnywhere";

interface ChannelViewProps {
  id: string;
  thread?: string;
  /** The ID of a message to highlight, in the thread if there is one. */
  message?: string;
}

/** A channel, with one of its threads beside it if thread is set. */
export function ChannelView({ id, thread, message }: ChannelViewProps) {
  const channel = useChannel(id);
  const loading = useChannelLoading(id);
  useEffect(() => channel && watch(channel.id), [channel]);
  const available = Boolean(channel);
  useEffect(() => (available ? watchActivity(id) : undefined), [available, id]);
  useTypeAnywhere();
  const [ranking, setRanking] = useState<Order>();
  useEffect(() => {
    if (message && !thread) setRanking(undefined); // only the timeline can show a linked post
  }, [message, thread]);

  if (loading) return <Loading />;
  if (!channel) {
    return (
      <>
        <Header title={t("Channel")} />
        <Empty icon={Lock} title={t("This channel is not available")}>
          {t("It is private, or it has been deleted.")}
        </Empty>
      </>
    );
  }
  return (
    <div className="channel">
      <section className="pane" aria-label={t("Channel")}>
        <Boundary inline>
          <ChannelHeader channel={channel} />
        </Boundary>
        {channel.layout === "forum" && <ForumTabs order={ranking} onChange={setRanking} />}
        <Boundary>
          {ranking ? (
            <RankedPosts channel={channel} order={ranking} onPost={() => setRanking(undefined)} />
          ) : (
            <MessageList channel={channel} target={thread ? undefined : message} openThread={thread} />
          )}
        </Boundary>
        {channel.type === "direct" && !thread && <AgentWork channel={id} />}
        <Boundary inline>
          {!ranking && (
            <Audience channel={channel} inPage>
              <Composer channel={channel} />
            </Audience>
          )}
        </Boundary>
      </section>
      {thread && <Thread key={thread} channel={channel} thread={thread} message={message} />}
    </div>
  );
}

function Thread({ channel, thread, message }: { channel: Channel; thread: string; message?: string }) {
  // The relay keeps a position only in a thread that has replies.
  const [hasReplies, setHasReplies] = useState(false);
  const [starter, setStarter] = useState<string>();
  return (
    <section className="pane thread" aria-label={t("Thread")}>
      <header className="pane-header">
        {use(BackButton)}
        <PaneTitle>{t("Thread")}</PaneTitle>
        <Text c="dimmed" flex={1} truncate>
          <ChannelLabel id={channel.id} />
        </Text>
        {hasReplies && <FollowButton channel={channel.id} thread={thread} />}
        <IconButton icon={X} label={t("Close thread")} onClick={() => showScope(channel.id)} />
      </header>
      <Boundary>
        <MessageList
          channel={channel}
          thread={thread}
          target={message}
          onReplies={setHasReplies}
          onStarter={setStarter}
        />
      </Boundary>
      <AgentWork channel={channel.id} thread={thread} />
      <Boundary inline>
        <Audience channel={channel} starter={starter} inPage>
          <Composer channel={channel} thread={thread} />
        </Audience>
      </Boundary>
    </section>
  );
}

function FollowButton(scope: { channel: string; thread: string }) {
  const follows = useFollows(scope.thread);
  return (
    <Button
      {...quietButton}
      leftSection={follows ? <BellOff /> : <Bell />}
      onClick={() => setFollowing(scope, !follows).catch(showError)}
    >
      {follows ? t("Unfollow") : t("Follow")}
    </Button>
  );
}
