import { Stack, Text } from "@mantine/core";
import { npubEncode } from "nostr-tools/nip19";
import { useState } from "react";
import { me } from "../relay/session";
import { keySuffix } from "../state/namesakes";
import { ActionButton, CopyField } from "../ui/actions";
import { createRecoveryCode } from "./recoveryCode";

/** Shows a user without access what an admin needs to add them, or to replace their lost key. */
export function OwnKey() {
  return (
    <Stack gap="xs">
      <CopyField label="Your public key" value={npubEncode(me())} />
      <RecoveryCode />
    </Stack>
  );
}

/** Lets the user agree that their key replaces one that they have lost. */
export function RecoveryCode() {
  const [code, setCode] = useState("");
  if (!code) {
    return (
      <ActionButton action={() => createRecoveryCode().then(setCode)}>I lost my previous key</ActionButton>
    );
  }
  return (
    <div>
      <CopyField label="Recovery code" value={code} />
      <Text size="xs" c="dimmed" mt={4}>
        Send this to an admin within 7 days, and post nothing until they have used it. Tell them in person or
        in a call that your key ends in {keySuffix(me())}.
      </Text>
    </div>
  );
}
