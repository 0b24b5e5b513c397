// Blobs as object URLs, because img and media elements cannot authenticate.

import { useEffect, useState } from "react";
import { mutate } from "swr";
import useSWRImmutable from "swr/immutable";
import { download, TooLarge } from "./media";

/** The number of images that stay in memory while no component shows them. */
const maxUnused = 100;

/** The number of components that show each image, least recently released first. */
const users = new Map<string, number>();

/** Frees the images that no component shows, except the most recent ones. */
export function freeImages(keep = 0) {
  const unused = [...users.keys()].filter((name) => users.get(name) === 0);
  for (const name of unused.slice(0, Math.max(unused.length - keep, 0))) {
    users.delete(name);
    void mutate<string>(name, (url) => void (url && URL.revokeObjectURL(url)), { revalidate: false });
  }
}

/** Returns the blob name of an image's thumbnail, a JPEG or PNG of at most 320 pixels on each side. */
export const thumbnailOf = (hash: string) => `${hash}.thumb.jpg`;

/** Loads a small image by its blob name, and caches it. */
export const useImage = (name?: string) => useCached(name, (name) => download(name));

/** Anyone can name any file as an emoji, so a larger one is shown by its thumbnail. */
export const maxEmojiBytes = 256 << 10;

/** Like useImage, for the hash of a custom emoji's file. It revalidates, so that a blocked file disappears. */
export const useEmojiImage = (hash: string) =>
  useCached(`emoji ${hash}`, () =>
    download(hash, { maxBytes: maxEmojiBytes, cache: "no-cache" }).catch((error) => {
      if (error instanceof TooLarge) return download(thumbnailOf(hash), { cache: "no-cache" });
      throw error;
    }),
  );

function useCached(name: string | undefined, load: (name: string) => Promise<string>) {
  useEffect(() => {
    if (!name) return;
    users.set(name, (users.get(name) ?? 0) + 1);
    return () => {
      const count = (users.get(name) ?? 1) - 1;
      users.delete(name);
      users.set(name, count);
      queueMicrotask(() => freeImages(maxUnused)); // after the effects of components that replace this one
    };
  }, [name]);
  return useSWRImmutable(name, load);
}

/** Loads a blob of any size, and keeps it only while the component shows it. */
export function useBlob(name?: string): { url?: string; error?: unknown } {
  const [result, setResult] = useState<{ url?: string; error?: unknown }>({});
  useEffect(() => {
    if (!name) return;
    const controller = new AbortController();
    const report = (result: object) => controller.signal.aborted || setResult(result);
    const pending = download(name, { signal: controller.signal });
    pending.then(
      (url) => report({ url }),
      (error) => report({ error }),
    );
    return () => {
      controller.abort();
      setResult({});
      pending.then(URL.revokeObjectURL, () => {});
    };
  }, [name]);
  return result;
}
