import { type ComponentType, lazy as lazyOnce } from "react";
import { script } from "../relay/scripts";

const resets = new Set<() => void>();

/** Lets the components that failed to load try again when they are next rendered. A Boundary calls it. */
export function forgetLoadFailures() {
  for (const reset of resets) reset();
  resets.clear();
}

/** Like React's lazy, which remembers a failure until the page is reloaded. It needs a Boundary above it. */
export function lazy<Props extends object>(
  importer: () => Promise<{ default: ComponentType<Props> }>,
  options?: { preload: boolean },
) {
  const load = script(importer, "default", options);
  const create = (): ComponentType<Props> =>
    lazyOnce(async () => {
      try {
        return await load();
      } catch (error) {
        // React must see the failure first. An immediate reset would make it load in an endless loop.
        resets.add(() => {
          Current = create();
        });
        throw error;
      }
    });
  let Current = create();
  return (props: Props) => <Current {...props} />;
}
