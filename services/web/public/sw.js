// The service worker shows push messages, and a page for when the relay cannot be reached. It caches
// nothing, so the app's code always comes from the relay that it talks to.

const { scope } = self.registration;

const offlinePage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Offline · Apiary</title>
<body style="display: grid; place-content: center; min-height: 90vh; padding: 0 24px; font-family: system-ui; text-align: center">
<main>
<h1>Apiary cannot be reached</h1>
<p>You may be offline. Your drafts and unsent messages are saved, and the app opens as soon as it can connect.</p>
</main>
<script>
const retry = () => fetch("info", { cache: "no-store" }).then(({ status }) => status < 500 && location.reload(), () => {});
addEventListener("online", retry);
setInterval(retry, 3000);
</script>
</html>`;

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));

const isApp = (url) => new URL(url).pathname === new URL(scope).pathname;

self.addEventListener("fetch", (event) => {
  if (event.request.mode !== "navigate" || !isApp(event.request.url)) return;
  const offline = () => new Response(offlinePage, { headers: { "Content-Type": "text/html" } });
  event.respondWith(fetch(event.request).catch(offline));
});

/** A repeated message has the same tag, so it replaces its notification without alerting again. */
async function show({ tag, title, body, timestamp }) {
  // Listing them right afterward could make Chromium forget the new one.
  const others = (await self.registration.getNotifications()).filter((shown) => shown.tag !== tag);
  await self.registration.showNotification(title, { tag, body, timestamp, icon: "assets/icon-192.png" });
  await navigator.setAppBadge?.(others.length + 1).catch(() => {}); // it needs an installed app
}

self.addEventListener("push", (event) => event.waitUntil(show(event.data.json())));

async function openMessage(id) {
  const windows = await self.clients.matchAll({ type: "window", includeUncontrolled: true });
  const app = windows.find(({ url }) => isApp(url));
  if (!app) return self.clients.openWindow(`${scope}#/m/${id}`);
  app.postMessage({ open: id }); // navigating could reload the app, and end a huddle
  return app.focus();
}

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openMessage(event.notification.tag));
});
