// Lets React update a page that the browser has translated.
//
// A translator replaces text nodes with nodes of its own, and can merge and reorder them. React still
// refers to the originals, so inserting before one or removing one throws, and changing one has no
// visible effect (https://github.com/facebook/react/issues/11538). This module remembers the children
// of every element in which React keeps a text node, and puts them back just before React changes that
// element. The translator then translates the element again, as it does all new content.

/** The children of each such element, as React left them. */
const rendered = new WeakMap<Node, Node[]>();
/** The parent and the untranslated value of each of React's text nodes. */
const texts = new WeakMap<Node, { parent: Node; value: string }>();

/** Other code, such as the workflow editor, also changes its nodes in ways that are not recorded here. */
const isReactText = (node: Node): node is Text =>
  node instanceof Text && Object.keys(node).some((key) => key.startsWith("__reactFiber$"));

function remember(parent: Node, changed: Node) {
  if (isReactText(changed)) texts.set(changed, { parent, value: changed.data });
  else if (!rendered.has(parent)) return;
  const children = [...parent.childNodes];
  if (children.some((child) => texts.has(child))) rendered.set(parent, children);
  else rendered.delete(parent);
}

/** Must be called once, before the first render. */
export function supportTranslation() {
  const { appendChild, insertBefore, removeChild } = Node.prototype;

  const restore = (parent: Node) => {
    const children = rendered.get(parent);
    if (!children) return;
    const own = new Set(children);
    for (const child of [...parent.childNodes]) if (!own.has(child)) child.remove();
    let next: Node | null = parent.firstChild;
    for (const child of children) {
      // An element that is moved loses the focus, so those that are in place stay there.
      if (child === next) next = child.nextSibling;
      else insertBefore.call(parent, child, next);
      const value = texts.get(child)?.value;
      if (value !== undefined && child.nodeValue !== value) (child as Text).data = value;
    }
  };

  for (const method of [appendChild, insertBefore, removeChild]) {
    Object.assign(Node.prototype, {
      [method.name](this: Node, ...args: [Node, Node | null]) {
        restore(this);
        const result = Reflect.apply(method, this, args);
        remember(this, args[0]);
        return result;
      },
    });
  }

  Object.defineProperty(Text.prototype, "nodeValue", {
    configurable: true,
    get(this: Text) {
      return this.data;
    },
    set(this: Text, value: string | null) {
      const text = texts.get(this);
      this.data = value ?? "";
      if (!text) return;
      text.value = this.data;
      restore(text.parent);
    },
  });
}
