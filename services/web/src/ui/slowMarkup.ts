// Parses documents and long messages in a web worker, which can be stopped if crafted text takes too long.

import { workerScript } from "../relay/scripts";
import type { Markup } from "./markup";
import type { Job } from "./markupWorker";
import workerUrl from "./markupWorker.ts?worker&url";

workerScript(workerUrl);

/** Real documents take about a hundredth of this. */
const timeoutMs = 5000;
/** A list renders a message again whenever it scrolls into view. */
const maxCached = 20;

const cache = new Map<string, Markup | null>();
let worker: Worker | undefined;
let queue = Promise.resolve();

/** Resolves to null if the text is too complex, and rejects if the worker cannot be loaded. */
function run(job: Job): Promise<Markup | null> {
  return new Promise((resolve, reject) => {
    let timer = 0;
    const stop = () => {
      clearTimeout(timer);
      worker?.terminate();
      worker = undefined;
      resolve(null);
    };
    worker ??= new Worker(workerUrl);
    worker.onerror = (error) => {
      reject(error);
      stop();
    };
    worker.onmessage = ({ data }) => {
      clearTimeout(timer);
      if (data === "started") timer = window.setTimeout(stop, timeoutMs);
      else resolve(data);
    };
    worker.postMessage(job);
  });
}

/**
 * Calls show with a job's HTML, at once if it is cached, or with null if the text cannot be formatted. Returns a
 * function that cancels the call.
 */
export function parseInWorker(job: Job, show: (markup: Markup | null) => void): () => void {
  const key = JSON.stringify(job);
  let canceled = false;
  const parse = async () => {
    if (canceled || cache.has(key)) return;
    cache.set(key, await run(job));
    if (cache.size > maxCached) cache.delete(cache.keys().next().value as string);
  };
  const finish = () => {
    if (!canceled) show(cache.get(key) ?? null);
  };
  if (cache.has(key)) finish();
  else queue = queue.then(parse).finally(finish).catch(console.warn);
  return () => {
    canceled = true;
  };
}
