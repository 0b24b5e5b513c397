import { Button, Stack, Text } from "@mantine/core";
import { Download } from "lucide-react";
import { nsecEncode } from "nostr-tools/nip19";
import { hexToBytes } from "nostr-tools/utils";
import { CopyField } from "../ui/actions";

export function KeyBackup({ secret, exported }: { secret: string; exported?: boolean }) {
  const nsec = nsecEncode(hexToBytes(secret));
  return (
    <Stack>
      <Text>
        {!exported &&
          "This key is stored only in this browser. Keep a copy in your password manager, because only an admin can replace it. "}
        Anyone who has it can act as you.
      </Text>
      <CopyField label="Secret key" value={nsec} />
      <Button
        component="a"
        variant="default"
        leftSection={<Download />}
        href={`data:text/plain,${nsec}`}
        download="apiary-key.txt"
      >
        Download key
      </Button>
    </Stack>
  );
}
