// Lets a browser's tabs agree on the one event that stands for an unsent message. Local storage cannot do
// that, because a write reaches the other tabs at some later time. IndexedDB has transactions.

import type { Event } from "./events";

const name = "claims";
/** How long a claim outlasts its message. */
const keepMs = 7 * 86_400_000;

/** Names one version of a message. order is the time at which it was written, in Unix milliseconds. */
interface Claim {
  order: number;
  key: string;
  version: number;
}

export interface Claims {
  /** Returns the event of the first call for a version in any tab, or null after close. It does not fail. */
  claim(claim: Claim, event: Event): Promise<Event | null>;
  /** Records that a message was sent or discarded, and erases the events up to this version. */
  close(claim: Claim): void;
}

/** Commits without waiting for a result, so that a tab that stalls leaves no transaction open. */
async function transact<T>(work: (store: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const database = await new Promise<IDBDatabase>((resolve, reject) => {
    const opening = indexedDB.open(name);
    opening.onupgradeneeded = () => opening.result.createObjectStore(name);
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = () => reject(opening.error);
  });
  return new Promise((resolve, reject) => {
    const transaction = database.transaction(name, "readwrite");
    const request = work(transaction.objectStore(name));
    transaction.oncomplete = () => (request.error ? reject(request.error) : resolve(request.result));
    transaction.onabort = () => reject(transaction.error);
    transaction.commit();
    database.close();
  });
}

/** The claims of this browser. If IndexedDB is broken, every claim succeeds, so that messages are still sent. */
export const claims: Claims = {
  async claim({ order, key, version }, event) {
    try {
      await transact((store) => store.add(event, [order, key, version]));
      return event;
    } catch {
      const first = await transact((store) => store.get([order, key, version])).catch(console.warn);
      return first === undefined ? event : first;
    }
  },
  close({ order, key, version }) {
    transact((store) => {
      for (let i = 0; i <= version; i++) store.put(null, [order, key, i]);
      return store.delete(IDBKeyRange.upperBound([order - keepMs]));
    }).catch(console.warn);
  },
};

/** Erases all claims, which hold the text of unsent messages. It does not fail. */
export const eraseClaims = () => transact((store) => store.clear()).catch(console.warn);
