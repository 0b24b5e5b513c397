import { createECDH, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

const ece: { decrypt(body: Buffer, options: object): Buffer } = createRequire(import.meta.url)("http_ece");

/** Stands in for the browser vendor's service, which cannot be reached in a test. */
export async function startPushService() {
  const privateKey = createECDH("prime256v1");
  const keys = { p256dh: privateKey.generateKeys("base64url"), auth: randomBytes(16).toString("base64url") };
  const requests: { headers: IncomingHttpHeaders; body: Buffer }[] = [];
  const server = createServer(async (request, response) => {
    requests.push({ headers: request.headers, body: await buffer(request) });
    response.writeHead(201, { Connection: "close" }).end();
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const decrypt = (body: Buffer) =>
    ece.decrypt(body, { version: "aes128gcm", privateKey, authSecret: keys.auth }).toString();
  const script = `
    const json = ${JSON.stringify({ endpoint: `${origin}/device`, keys })};
    const subscription = { ...json, toJSON: () => json, unsubscribe: async () => (document.cookie = "key=") };
    PushManager.prototype.getSubscription = async () => (/key=./.test(document.cookie) ? subscription : null);
    PushManager.prototype.subscribe = async (options) => {
      document.cookie = "key=" + options.applicationServerKey;
      return subscription;
    };`;
  return { origin, keys, requests, decrypt, script };
}
