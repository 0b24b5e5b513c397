import { Button, Text } from "@mantine/core";
import { notifications } from "@mantine/notifications";
import { npubEncode } from "nostr-tools/nip19";
import { useEffect } from "react";
import useSWRImmutable from "swr/immutable";
import { Redirect, Route, Switch } from "wouter";
import { confirmSignOut } from "../account/AccountMenu";
import { BackupReminder } from "../account/BackupReminder";
import { CompanyButton } from "../account/CompanyButton";
import { fillProfile, useSignInInfo } from "../account/company";
import { LostKeyButton, NamesakeNotice } from "../account/LostKey";
import { Canvas } from "../canvas/Canvas";
import { ChannelView } from "../chat/channel/ChannelView";
import { Permalink } from "../chat/channel/Permalink";
import { UnsentNotice } from "../chat/message/Delivery";
import { Speech } from "../chat/message/speech";
import { Search } from "../chat/search/Search";
import { HuddleBar } from "../huddle";
import { t } from "../i18n";
import { Alerts, queueAlert } from "../inbox/Alerts";
import Inbox from "../inbox/Inbox";
import Unsent from "../inbox/Unsent";
import { syncNotifications } from "../notifications";
import { NotificationOffer } from "../notifications/Offer";
import { PauseNotice } from "../notifications/PauseNotice";
import { freeImages } from "../relay/blobs";
import { isClockError } from "../relay/clock";
import { codeOf } from "../relay/errors";
import { api, HttpError } from "../relay/http";
import { dropSession, me, onNewSession, relaySigns, useSession } from "../relay/session";
import { connect, onOnline, useConnection } from "../relay/socket";
import { announceReminder } from "../saved";
import { Saved } from "../saved/Saved";
import { announceFailure } from "../saved/scheduledNotices";
import { type Channel, isUnavailable, onChannels, syncChannels, useChannels } from "../state/channels";
import { useCommunityName, useIsUnnamed } from "../state/community";
import { syncDrafts } from "../state/drafts";
import { syncGroups } from "../state/groups";
import { syncHidden } from "../state/hidden";
import { channelRoute } from "../state/links";
import { forgetHistories } from "../state/messages";
import { syncOutbox } from "../state/outbox";
import { syncPeople, useMyRole, usePeople } from "../state/people";
import { keepFresh } from "../state/refresh";
import { syncSaved } from "../state/saved";
import { eraseChannelIds } from "../state/savedChannels";
import { eraseProfiles } from "../state/savedProfiles";
import { syncScheduled } from "../state/scheduled";
import { syncUnread, watchAhead, watchJoined } from "../state/unread";
import { CopyField } from "../ui/actions";
import { Boundary } from "../ui/Boundary";
import { describeError, formatDateTime } from "../ui/format";
import { Shell, Welcome } from "../ui/layout";
import { lazy } from "../ui/lazy";
import { modals } from "../ui/modals";
import { Async, Loading } from "../ui/states";
import { Browse } from "./Browse";
import { ConnectionNotice } from "./ConnectionNotice";
import { Destinations, SearchLink } from "./Destinations";
import { Home } from "./Home";
import { Navigation, UnreadToggle, UserButton } from "./Navigation";
import { People } from "./People";
import { Setup } from "./Setup";
import { useShortcuts } from "./shortcuts";
import { noteVisit, useCurrentChannelId, useSetup } from "./sidebar";
import { watchForUpdates } from "./updates";

const Admin = lazy(() => import("../admin/Admin"));
const Scheduled = lazy(() => import("../saved/Scheduled"));
const Agents = lazy(() => import("../agents/Agents"));
const Emoji = lazy(() => import("./Emoji"));
const Repositories = lazy(() => import("../repositories/Repositories"));
const Sessions = lazy(() => import("../account/Sessions"));
const Workflows = lazy(() => import("../workflows/Workflows"));

let started = false;

function start(relayKey: string) {
  if (started) return;
  started = true;
  syncPeople(relayKey);
  watchAhead(syncChannels());
  onChannels(() => forgetHistories(isUnavailable));
  syncGroups();
  syncUnread(queueAlert);
  syncHidden();
  syncSaved(announceReminder);
  syncScheduled(relayKey, announceFailure);
  syncOutbox();
  syncDrafts();
  keepFresh();
  syncNotifications();
  watchForUpdates();
  onOnline(() => void fillProfile().catch(console.warn));
  connect();
}

/** The signed-in app on a community's host. */
export function Workspace({ relayKey }: { relayKey: string }) {
  const { status, reason } = useConnection();
  const channels = useChannels();
  useEffect(() => start(relayKey), [relayKey]);
  if (!relayKey)
    return <NoAccess reason={t("The web app needs a relay key. An operator can set --ingest.relay-key.")} />;
  // The browser is about to stop, or to learn why its key is refused.
  if (!relaySigns() && status === "denied" && codeOf(reason) === "credential_ended") return <Loading />;
  if (status === "denied") return <NoAccess reason={reason} />;
  if (
    channels.error instanceof HttpError &&
    (channels.error.status === 403 || codeOf(channels.error) === "credential_ended")
  )
    return <NoAccess reason={channels.error} />;
  if (status === "waiting" && !channels.data) return <ConnectionNotice />;
  return <Async result={channels}>{(all) => <Screens channels={all} />}</Async>;
}

function Screens({ channels }: { channels: Channel[] }) {
  const current = useCurrentChannelId();
  useShortcuts();
  useEffect(() => {
    if (current) noteVisit(current);
  }, [current]);
  useEffect(() => watchJoined(channels), [channels]);
  return (
    <Shell
      title={useCommunityName()}
      action={
        <>
          <UnreadToggle />
          <SearchLink />
        </>
      }
      navigation={
        <>
          <Destinations />
          <Navigation />
        </>
      }
      footer={
        <>
          <PauseNotice />
          <UserButton />
        </>
      }
      notices={
        <>
          <Boundary fallback={null}>
            <Alerts />
            <Speech />
          </Boundary>
          <Boundary fallback={null}>
            <ConnectionNotice />
          </Boundary>
          <Boundary fallback={null}>
            <UnsentNotice />
            <NotificationOffer />
          </Boundary>
          <HuddleBar />
          <Boundary fallback={null}>
            <NamesakeNotice />
            <BackupReminder />
          </Boundary>
        </>
      }
    >
      <Switch>
        <Route path="/inbox/*?" component={Inbox} />
        <Route<{ id: string; thread?: string; message?: string }> path={channelRoute}>
          {({ id, thread, message }) => <ChannelView key={id} id={id} thread={thread} message={message} />}
        </Route>
        <Route path="/m/:id">{({ id }) => <Permalink id={id} />}</Route>
        <Route path="/saved" component={Saved} />
        <Route path="/scheduled" component={Scheduled} />
        <Route path="/emoji" component={Emoji} />
        <Route path="/canvas/:id">{({ id }) => <Canvas key={id} id={id} />}</Route>
        <Route path={/^\/repositories(?:\/|$)/} component={Repositories} />
        <Route path="/search/*?" component={Search} />
        <Route path="/sessions" component={Sessions} />
        <Route path="/agents" component={Agents} />
        <Route path="/workflows/*?" component={Workflows} />
        <Route path="/admin/*?" component={Admin} />
        <Route path="/browse">{() => <Browse />}</Route>
        <Route path="/archive">{() => <Browse archived />}</Route>
        <Route path="/people" component={People} />
        <Route path="/setup" component={Setup} />
        <Route component={Start} />
      </Switch>
    </Shell>
  );
}

/** Leads the owner of a workspace without a name to the setup, and everyone else to a channel. */
function Start() {
  const unnamed = useIsUnnamed();
  const done = useSetup((setup) => setup.done);
  const loaded = usePeople((people) => people.loaded);
  const isOwner = useMyRole() === "owner";
  if (done || !unnamed) return <Home />;
  if (!loaded) return <Loading />;
  return isOwner ? <Redirect to="/setup" replace /> : <Home />;
}

function forgetContent() {
  forgetHistories(() => true);
  eraseProfiles();
  eraseChannelIds();
  freeImages();
}

/** Replaces every screen once the session of this browser's key has ended. The key stays. */
export function Stopped() {
  useEffect(forgetContent, []);
  useEffect(() => {
    modals.closeAll();
    notifications.clean();
    return onNewSession(() => location.reload());
  }, []);
  const signIn = () => {
    dropSession();
    location.reload();
  };
  return (
    <Welcome
      title={t("Sign in to continue")}
      subtitle={t("This browser's session was revoked or has expired. Your key is still here.")}
    >
      <Button onClick={signIn}>{t("Sign in again")}</Button>
      <Button variant="default" onClick={confirmSignOut}>
        {t("Sign out")}
      </Button>
    </Welcome>
  );
}

function NoAccess({ reason }: { reason: unknown }) {
  const company = useSignInInfo().data;
  const escrowed = useSession((session) => session.escrowed);
  useEffect(forgetContent, []);
  const ended = codeOf(reason) === "credential_ended";
  const lapsed = ended || codeOf(reason) === "sign_in_required";
  const cause = ended
    ? t("Your session has ended.")
    : t("Your company needs to confirm that you still have access.");
  const isBanned = codeOf(reason) === "banned";
  const banEnd = useSWRImmutable(isBanned && "own ban", () => api("GET /api/ban")).data?.ends_at;
  const advice = isBanned
    ? t("If you have a new key, sign out, and sign in with it. Otherwise, ask an admin.")
    : t("If you have an invite link, open it in this browser.");
  const refusal = banEnd
    ? t("You are banned from this community until {time}.", { time: formatDateTime(banEnd) })
    : describeError(reason);
  if (isClockError(reason)) {
    return (
      <Welcome
        title={t("Your clock is wrong")}
        subtitle={t("Set the date and time of this device to automatic.")}
      >
        <Button onClick={() => location.reload()}>{t("Try again")}</Button>
      </Welcome>
    );
  }
  return (
    <Welcome
      title={lapsed ? t("Sign in to continue") : t("You don't have access")}
      subtitle={lapsed ? cause : refusal}
    >
      {!lapsed && !banEnd && <Text ta="center">{advice}</Text>}
      {/* A key from escrow that is refused for another reason may have been replaced. */}
      {company?.enabled && <CompanyButton link={!relaySigns() && (lapsed || !escrowed || !company.escrow)} />}
      <Button variant={company?.enabled ? "default" : "filled"} onClick={() => location.reload()}>
        {t("Try again")}
      </Button>
      {!lapsed && <CopyField label={t("Your public key")} value={npubEncode(me())} />}
      {!escrowed && <LostKeyButton />}
      <Button variant="default" onClick={confirmSignOut}>
        {t("Sign out")}
      </Button>
      <Boundary fallback={null}>{!ended && <Unsent />}</Boundary>
    </Welcome>
  );
}
