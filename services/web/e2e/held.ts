import type { Page } from "@playwright/test";

/** Returns a promise, and the function that resolves it. */
export function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

/** Holds back the frames to the relay that include a text, until the returned function is called. */
export async function holdFrames(page: Page, text: string) {
  const { opened, open } = gate();
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    client.onMessage(async (frame) => {
      if (String(frame).includes(text)) await opened;
      server.send(frame);
    });
  });
  return open;
}
