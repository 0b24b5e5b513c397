// An installed app can stay open for weeks, so it looks for a new version whenever it reconnects.

import { Button } from "@mantine/core";
import { notifications } from "@mantine/notifications";
import { relayUrl, request } from "../relay/http";
import { onOnline } from "../relay/socket";

async function check() {
  const response = await request(relayUrl(), { headers: { Accept: "text/html" } });
  // The entry's file name has the hash of all of the app's code.
  const entry = document.querySelector("script[type=module]")?.getAttribute("src") ?? "";
  if ((await response.text()).includes(entry)) return;
  notifications.show({
    id: "update",
    title: "A new version of Apiary is available.",
    message: (
      <Button size="xs" mt={6} onClick={() => location.reload()}>
        Reload
      </Button>
    ),
    autoClose: false,
  });
}

export function watchForUpdates() {
  let connections = 0;
  onOnline(() => {
    connections++;
    if (connections > 1) check().catch(console.warn);
  });
}
