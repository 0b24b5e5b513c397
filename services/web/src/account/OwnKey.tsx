import { Text } from "@mantine/core";
import { npubEncode } from "nostr-tools/nip19";
import { me } from "../relay/session";
import { CopyField } from "../ui/actions";

/** Shows a user without access what an admin needs to replace their lost key. */
export function OwnKey() {
  return (
    <div>
      <CopyField label="Your public key" value={npubEncode(me())} />
      <Text size="xs" c="dimmed" mt={4}>
        If you have lost your previous key, ask an admin to replace it with this one.
      </Text>
    </div>
  );
}
