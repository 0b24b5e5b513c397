import { type ComponentType, lazy as lazyOnce } from "react";
import { script } from "../relay/scripts";

const resets = new Set<() => void>();

/** Lets the components that failed to load try again when they are next rendered. A Boundary calls it. */
export function forgetLoadFailures() {
  for (const reset of resets) reset();
  resets.clear();
}

/** Returns a component that calls load when it is first rendered. It needs a Boundary above it. */
export function lazyComponent<Props extends object>(load: () => Promise<ComponentType<Props>>) {
  const create = (): ComponentType<Props> =>
    lazyOnce(async () => {
      try {
        return { default: await load() };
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

/** Like React's lazy, which remembers a failure until the page is reloaded. */
export function lazy<Props extends object>(
  importer: () => Promise<{ default: ComponentType<Props> }>,
  options?: { preload: boolean },
) {
  const load = script(importer, "default", options);
  return lazyComponent(async () => (await load()).default);
}
