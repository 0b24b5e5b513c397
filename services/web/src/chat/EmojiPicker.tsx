import { lazy, Suspense } from "react";
import { Loading } from "../ui/states";
import type { PickerProps } from "./emoji";

const EmojiGrid = lazy(() => import("./EmojiGrid"));

/** Reserves the picker's space while its code and data load. */
export function EmojiPicker(props: PickerProps) {
  return (
    <div className="emoji-picker">
      <Suspense fallback={<Loading />}>
        <EmojiGrid {...props} />
      </Suspense>
    </div>
  );
}
