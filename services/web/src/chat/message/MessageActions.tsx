import { Menu, NativeSelect, Text, Textarea, UnstyledButton } from "@mantine/core";
import {
  AlarmClock,
  ArrowLeft,
  Bookmark,
  Copy,
  Ellipsis,
  Flag,
  Forward,
  Link2,
  type LucideIcon,
  MessageSquareDot,
  MessageSquareReply,
  Pencil,
  SmilePlus,
  TextQuote,
  Trash2,
} from "lucide-react";
import { useState } from "react";
import { t, tContext, tRich } from "../../i18n";
import { type Event, Kind, tagValue } from "../../relay/events";
import { relayUrl } from "../../relay/http";
import { currentVersion } from "../../relay/media";
import { me } from "../../relay/session";
import { publish } from "../../relay/socket";
import { type Channel, hasJoined, useManages } from "../../state/channels";
import { updateDraft } from "../../state/drafts";
import { messagePath, showScope } from "../../state/links";
import { feedOf, useAnnotations } from "../../state/messages";
import { mayPost, mayReact, onlyReads } from "../../state/posting";
import { forwardedId } from "../../state/quotes";
import { draftFor } from "../../state/saved";
import { threadRoot } from "../../state/threads";
import { scopeOf } from "../../state/timeline";
import { markUnread } from "../../state/unread";
import { IconButton, openDialog, openForm, showError, showSuccess } from "../../ui/actions";
import { Boundary } from "../../ui/Boundary";
import { EmojiPicker } from "../../ui/EmojiPicker";
import { focusDraft } from "../../ui/messageBox";
import { modals } from "../../ui/modals";
import { Name } from "../../ui/people";
import { EmojiButton } from "../composer/EmojiButton";
import { editKey, isEditable, startEditing } from "../composer/MessageEditor";
import { openForward } from "./Forward";
import { usePinAction } from "./Pins";
import { QuickReactions, Reactors, toggleReaction } from "./Reactions";
import { reportTypes } from "./reportTypes";
import { openReminder, saveForLater } from "./saving";

const referenceTo = (message: Event) => [
  ["h", tagValue(message, "h")],
  ["e", message.id],
];

/** Asks before it deletes an event in a channel. The texts name what the event is. */
export function confirmDelete(
  message: Event,
  texts: { title: string; body: string },
  onDeleted?: () => void,
) {
  openForm({
    ...texts,
    submit: t("Delete"),
    destructive: true,
    onSubmit: () =>
      publish(message.pubkey === me() ? Kind.Deletion : Kind.DeleteEvent, referenceTo(message)).then(
        onDeleted,
      ),
  });
}

function confirmDeleteMessage(message: Event) {
  const body =
    message.pubkey === me()
      ? t("It will be removed for everyone. This cannot be undone.")
      : t(
          "It will be removed for everyone. The server's operator can restore it for 30 days, unless your own agent wrote it.",
        );
  confirmDelete(message, { title: t("Delete this message?"), body });
}

function openReport(message: Event) {
  openForm({
    title: t("Report this message"),
    body: (
      <>
        <NativeSelect
          name="type"
          label={t("Reason")}
          data={Object.entries(reportTypes()).map(([value, label]) => ({ value, label }))}
        />
        <Textarea name="note" label={t("Note")} description={t("Only admins can read your report.")} />
      </>
    ),
    submit: t("Send report"),
    onSubmit: async (field) => {
      await publish(
        Kind.Report,
        [
          ["e", message.id, field("type")],
          ["p", message.pubkey],
        ],
        field("note"),
      );
      showSuccess(t("Your report was sent to the admins."));
    },
  });
}

/** Copies a value, or shows it for copying by hand. */
export async function copy(what: "Link" | "Text", value: string) {
  try {
    await navigator.clipboard.writeText(value);
    showSuccess(what === "Link" ? t("Link copied.") : t("Text copied."));
  } catch {
    // Plain HTTP has no clipboard.
    openDialog(
      t("Copy"),
      <Textarea
        readOnly
        autosize
        maxRows={10}
        label={what === "Link" ? t("Link") : t("Text")}
        value={value}
        onFocus={({ target }) => target.select()}
        data-autofocus
      />,
    );
  }
}

function latestEdit(message: Event) {
  const { annotations, deleted } = feedOf(tagValue(message, "h")).timeline;
  return annotations
    .get(message.id)
    ?.findLast(({ id, kind }) => kind === Kind.MessageEdit && !deleted.has(id));
}

const draftOf = (message: Event) => draftFor(message, (latestEdit(message) ?? message).content);

interface Action {
  label: string;
  icon: LucideIcon;
  run(): unknown;
}

interface ActionsProps {
  message: Event;
  channel: Channel;
  inThread: boolean;
}

/** Returns what the user can do with a message. The weighty actions affect other people. */
function useActions({ message, channel, inThread }: ActionsProps) {
  const mine = message.pubkey === me();
  const manages = useManages(channel);
  const pin = usePinAction(channel, message.id);
  const root = threadRoot(message) ?? message.id;
  const openThread = () => {
    showScope(channel.id, root);
    focusDraft(root);
  };
  const quote = () => {
    const draftId = inThread ? root : channel.id;
    updateDraft(draftId, () => ({ quote: message.id }), channel.id);
    focusDraft(draftId);
  };
  const offered = (...actions: (Action | false | undefined)[]) => actions.filter((action) => !!action);
  return {
    frequent: offered(
      !inThread &&
        !onlyReads(channel) && { label: t("Reply in thread"), icon: MessageSquareReply, run: openThread },
      isEditable(message) &&
        mayPost(channel) && {
          label: t("Edit"),
          icon: Pencil,
          run: () => startEditing(editKey(message, inThread)),
        },
    ),
    personal: offered(
      mayPost(channel) && { label: t("Quote"), icon: TextQuote, run: quote },
      {
        label: t("Forward"),
        icon: Forward,
        run: () => openForward(forwardedId(message, latestEdit(message))),
      },
      {
        label: t("Save for later"),
        icon: Bookmark,
        run: () => draftOf(message).then(saveForLater, showError),
      },
      { label: t("Remind me"), icon: AlarmClock, run: () => draftOf(message).then(openReminder, showError) },
      {
        label: t("Copy link"),
        icon: Link2,
        run: () => copy("Link", relayUrl(`#${messagePath(message.id)}`)),
      },
      !mine &&
        hasJoined(channel) && {
          label: t("Mark unread"),
          icon: MessageSquareDot,
          run: () => markUnread(scopeOf(message), message.id).catch(showError),
        },
    ),
    weighty: offered(
      pin,
      !mine && { label: tContext("verb", "Report"), icon: Flag, run: () => openReport(message) },
      (mine || manages) && { label: t("Delete"), icon: Trash2, run: () => confirmDeleteMessage(message) },
    ),
  };
}

/** The toolbar that appears when a message is under the mouse or has the keyboard focus. */
export function MessageToolbar(props: ActionsProps & { reactions: Event[] }) {
  const { frequent, personal, weighty } = useActions(props);
  const react = (emoji: string) => toggleReaction(props, emoji);
  const item = ({ label, icon: Icon, run }: Action) => (
    <Menu.Item key={label} leftSection={<Icon />} onClick={run}>
      {label}
    </Menu.Item>
  );
  return (
    <div className="message-actions">
      {mayReact(props.channel) && (
        <>
          <QuickReactions count={3} onPick={react} />
          <EmojiButton icon={SmilePlus} label={t("Add reaction")} onPick={react} />
        </>
      )}
      {frequent.map(({ label, icon, run }) => (
        <IconButton key={label} icon={icon} label={label} onClick={run} />
      ))}
      <Menu>
        <Menu.Target>
          <IconButton icon={Ellipsis} label={t("More actions")} />
        </Menu.Target>
        <Menu.Dropdown>
          {personal.map(item)}
          <Menu.Divider />
          {weighty.map(item)}
        </Menu.Dropdown>
      </Menu>
    </div>
  );
}

const sheetId = "message-sheet";

/** Opens a message's actions at the bottom of the screen, for touch. */
export function openMessageSheet(props: ActionsProps) {
  modals.open({
    modalId: sheetId,
    title: t("Message actions"),
    classNames: { inner: "sheet" },
    transitionProps: { transition: "slide-up" },
    returnFocus: false, // Edit moves the focus
    children: (
      <Boundary>
        <Sheet {...props} />
      </Boundary>
    ),
  });
}

function Sheet(props: ActionsProps) {
  const { message, channel } = props;
  const [level, setLevel] = useState<"first" | "more" | "emoji">("first");
  const { frequent, personal, weighty } = useActions(props);
  const annotations = useAnnotations(channel.id, message.id);
  const edit = annotations.findLast(({ kind }) => kind === Kind.MessageEdit);
  const { content } = edit ?? message;
  const reactions = annotations.filter(({ kind }) => kind === Kind.Reaction);
  const finish = (action: () => unknown) => {
    modals.close(sheetId);
    action();
  };
  const react = (emoji: string) => finish(() => toggleReaction({ message, reactions }, emoji));
  const row = ({ label, icon: Icon, run }: Action) => (
    <UnstyledButton key={label} className="sheet-action" onClick={run}>
      <Icon />
      {label}
    </UnstyledButton>
  );
  const closingRow = (action: Action) => row({ ...action, run: () => finish(action.run) });
  // A long press opens the sheet, so it cannot also select text.
  const copyText = { label: t("Copy text"), icon: Copy, run: () => copy("Text", content) };
  if (level === "emoji") return <EmojiPicker onPick={react} />;
  return (
    <>
      <Text c="dimmed" mb="xs" dir="auto" truncate>
        {tRich("{author}: {text}", {
          author: <Name pubkey={message.pubkey} />,
          text: currentVersion(message, edit).text.slice(0, 200),
        })}
      </Text>
      {level === "first" ? (
        <>
          <Reactors reactions={reactions} />
          {mayReact(channel) && (
            <div className="sheet-reactions">
              <QuickReactions count={5} onPick={react} />
              <IconButton icon={SmilePlus} label={t("Add reaction")} onClick={() => setLevel("emoji")} />
            </div>
          )}
          {[...frequent, copyText, ...personal].map(closingRow)}
          {row({ label: t("More actions"), icon: Ellipsis, run: () => setLevel("more") })}
        </>
      ) : (
        <>
          {weighty.map(closingRow)}
          {row({ label: t("Back"), icon: ArrowLeft, run: () => setLevel("first") })}
        </>
      )}
    </>
  );
}
