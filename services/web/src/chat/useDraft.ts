import { useEffect, useState } from "react";
import { parseObject } from "../relay/events";
import type { Attachment } from "../relay/media";

export interface Draft {
  text: string;
  files: Attachment[];
}

export const emptyDraft: Draft = { text: "", files: [] };

/** Keeps an unfinished message in local storage. id must not change while mounted. */
export function useDraft(id: string) {
  const key = `draft:${id}`;
  const [draft, setDraft] = useState<Draft>(() => ({
    ...emptyDraft,
    ...parseObject(localStorage.getItem(key) ?? ""),
  }));
  useEffect(() => {
    if (draft.text || draft.files.length > 0) localStorage.setItem(key, JSON.stringify(draft));
    else localStorage.removeItem(key);
  }, [key, draft]);
  return [draft, setDraft] as const;
}
