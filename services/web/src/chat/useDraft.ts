// Each tab keeps its own drafts in session storage, so that no other tab can erase them. Local storage
// has the draft that was changed last, for the next tab.

import { useEffect } from "react";
import { create } from "zustand";
import { parseObject } from "../relay/events";
import type { Attachment } from "../relay/media";
import { me } from "../relay/session";
import type { Reference } from "../ui/markup";

export interface Draft {
  text: string;
  /** The title of a forum post. */
  title: string;
  files: Attachment[];
  /** The people and channels that were picked from the suggestions. */
  picked: Reference[];
  /** The version of the document that the draft replaces, or "" for a message. */
  base: string;
}

export type UpdateDraft = (change: (draft: Draft) => Partial<Draft>) => void;

export const emptyDraft: Draft = { text: "", title: "", files: [], picked: [], base: "" };

const useDrafts = create<Record<string, Draft>>(() => ({}));

const serialize = (draft: Draft) =>
  draft.text || draft.title || draft.base || draft.files.length > 0 ? JSON.stringify(draft) : "";

function draftOf(key: string): Draft {
  const json = () => sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "";
  return useDrafts.getState()[key] ?? { ...emptyDraft, ...parseObject(json()) };
}

function save(key: string, draft: Draft) {
  const previous = serialize(draftOf(key));
  const json = serialize(draft);
  useDrafts.setState({ [key]: draft });
  try {
    if (json) {
      sessionStorage.setItem(key, json);
      localStorage.setItem(key, json);
    } else {
      sessionStorage.removeItem(key);
      if (localStorage.getItem(key) === previous) localStorage.removeItem(key);
    }
  } catch (error) {
    console.warn(error); // the storage is full, but the draft is still in memory
  }
}

const keyOf = (id: string) => `draft:${me()}:${id}`;

/** Reports whether there is unsent text for a channel or thread. */
export function useHasDraft(id: string): boolean {
  return useDrafts(() => Boolean(serialize(draftOf(keyOf(id)))));
}

/** Keeps unfinished text across reloads. The update function also works after unmounting. */
export function useDraft(id: string): [Draft, UpdateDraft] {
  const key = keyOf(id);
  const draft = useDrafts((drafts) => drafts[key]) ?? draftOf(key);
  useEffect(() => {
    useDrafts.setState({ [key]: draftOf(key) });
    // Another tab has replaced this tab's draft in local storage, and has now finished its own.
    const restore = (event: StorageEvent) => {
      const own = sessionStorage.getItem(key);
      if (event.key !== key || event.newValue || !own) return;
      if (own !== event.oldValue) localStorage.setItem(key, own);
    };
    addEventListener("storage", restore);
    return () => removeEventListener("storage", restore);
  }, [key]);
  return [draft, (change) => save(key, { ...draftOf(key), ...change(draftOf(key)) })];
}
