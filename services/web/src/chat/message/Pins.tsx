import { Pin, PinOff } from "lucide-react";
import { t } from "../../i18n";
import { Kind } from "../../relay/events";
import { queryStored } from "../../relay/socket";
import { type Channel, changeChannel, useManages } from "../../state/channels";
import { onlyReads } from "../../state/posting";
import { IconButton, showError } from "../../ui/actions";

/** Only the command that replaces the whole list can remove an address, so it starts from the relay's copy. */
async function unpinAddress(channel: Channel, address: string) {
  const [list] = await queryStored({ kinds: [Kind.ChannelPins], "#d": [channel.id] });
  const others = (list?.tags ?? []).filter(
    ([name, value]) => (name === "e" || name === "a") && value !== address,
  );
  await changeChannel(Kind.UpdatePinList, ["h", channel.id], ...others);
}

/** Returns the action that pins or unpins the event with the ID or address, if the user may. */
export function usePinAction(channel: Channel, id: string) {
  const manages = useManages(channel) || channel.type === "direct";
  const [tag] = channel.pins.find(([, value]) => value === id) ?? [];
  const pinned = Boolean(tag);
  const mayPin = manages || (tag !== "a" && channel.joined && !onlyReads(channel));
  if (!mayPin || (channel.archived && !pinned)) return undefined;
  const toggle = () =>
    tag === "a"
      ? unpinAddress(channel, id)
      : changeChannel(pinned ? Kind.UnpinMessage : Kind.PinMessage, ["h", channel.id], ["e", id]);
  return {
    icon: pinned ? PinOff : Pin,
    label: pinned ? t("Unpin") : t("Pin"),
    run: () => toggle().catch(showError),
  };
}

export function PinButton({ channel, id }: { channel: Channel; id: string }) {
  const action = usePinAction(channel, id);
  return action && <IconButton icon={action.icon} label={action.label} onClick={action.run} />;
}
