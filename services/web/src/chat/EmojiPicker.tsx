import { lazy, Suspense } from "react";
import { Loading } from "../ui/states";

const EmojiGrid = lazy(() => import("./EmojiGrid"));

/** Reserves the picker's space while its code and data load. */
export function EmojiPicker({ onPick }: { onPick(emoji: string): void }) {
  return (
    <div className="emoji-picker">
      <Suspense fallback={<Loading />}>
        <EmojiGrid onPick={onPick} />
      </Suspense>
    </div>
  );
}
