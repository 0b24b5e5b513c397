import { Boundary } from "../ui/Boundary";
import { lazy } from "../ui/lazy";
import type { PickerProps } from "./emoji";

const EmojiGrid = lazy(() => import("./EmojiGrid"));

/** Reserves the picker's space while its code and data load. */
export function EmojiPicker(props: PickerProps) {
  return (
    <div className="emoji-picker">
      <Boundary>
        <EmojiGrid {...props} />
      </Boundary>
    </div>
  );
}
