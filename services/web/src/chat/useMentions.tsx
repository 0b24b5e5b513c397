import { type KeyboardEvent, type RefObject, useId, useState } from "react";
import { flushSync } from "react-dom";
import { type Profile, useDirectory } from "../state/people";
import { Person } from "../ui/people";

const maxSuggestions = 6;

/** Completes @names in a text area. */
export function useMentions(input: RefObject<HTMLTextAreaElement | null>, setText: (text: string) => void) {
  const id = useId();
  const [prefix, setPrefix] = useState<string>();
  const people = useDirectory(input.current?.value.includes("@") ?? false);
  const [selected, setSelected] = useState(0);
  const matches =
    prefix === undefined
      ? []
      : people
          .filter(({ name }) => ` ${name}`.toLowerCase().includes(` ${prefix.toLowerCase()}`))
          .slice(0, maxSuggestions);

  /** Call after the text or the caret has changed. */
  const update = () => {
    const typed = input.current?.value
      .slice(0, input.current.selectionStart)
      .match(/(?:^|\s)@([^\s@]*)$/)?.[1];
    if (typed !== prefix) setSelected(0);
    setPrefix(typed);
  };

  const complete = ({ name }: Profile) => {
    if (!input.current || prefix === undefined) return;
    const { value, selectionStart } = input.current;
    const head = `${value.slice(0, selectionStart - prefix.length)}${name} `;
    flushSync(() => setText(head + value.slice(selectionStart)));
    input.current.focus();
    input.current.setSelectionRange(head.length, head.length);
    setPrefix(undefined);
  };

  /** Reports whether the suggestion list consumed the key. */
  const handleKey = ({ key }: KeyboardEvent): boolean => {
    const match = matches[selected];
    if (!match) return false;
    if (key === "ArrowDown") setSelected((selected + 1) % matches.length);
    else if (key === "ArrowUp") setSelected((selected + matches.length - 1) % matches.length);
    else if (key === "Enter" || key === "Tab") complete(match);
    else if (key === "Escape") setPrefix(undefined);
    else return false;
    return true;
  };

  /** Returns a p tag for each user whose whole name follows an @ in text. */
  const tagsFor = (text: string) =>
    people
      .filter(({ name }) =>
        text
          .split(`@${name}`)
          .slice(1)
          .some((rest) => !/^[\p{L}\d]/u.test(rest)),
      )
      .map(({ pubkey }) => ["p", pubkey]);

  const list = matches.length > 0 && (
    <div className="card suggestions" role="listbox" aria-label="People">
      {matches.map((person, index) => (
        <button
          key={person.pubkey}
          id={id + index}
          type="button"
          role="option"
          aria-selected={index === selected}
          onClick={() => complete(person)}
        >
          <Person pubkey={person.pubkey} />
        </button>
      ))}
    </div>
  );
  return { list, activeId: list ? id + selected : undefined, update, handleKey, tagsFor };
}
