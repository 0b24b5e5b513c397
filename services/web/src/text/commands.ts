// Checks and completes slash commands. The relay has the same rules, in pkg/model/workflow/command.go.

/** A command that one of a channel's workflows answers. */
export interface Command {
  name: string;
  description: string;
  usage: string;
  arguments: { name: string; values?: string[]; optional?: boolean; rest?: boolean }[];
}

const nameIn = (word = "") => word.match(/^[/／](.*)/)?.[1]?.toLowerCase();

/** Returns the command with whose name text starts. */
export function calledIn(commands: Command[], text: string): Command | undefined {
  const called = nameIn(text.trim().split(/\s/, 1)[0]);
  return commands.find(({ name }) => name === called);
}

/** Matches an argument: text in straight or curled double quotes, or else a word. */
const argumentPattern = /["“](?<quoted>.*?)["”](?=\s|$)|\S+/gs;

/** Reports whether the words after the command's name are valid arguments. */
export function hasValidArguments(command: Command, text: string): boolean {
  const given = [...text.matchAll(argumentPattern)].slice(1);
  if (given.length > command.arguments.length && !command.arguments.at(-1)?.rest) return false;
  return command.arguments.every(({ values, optional, rest }, index) => {
    const typed = given[index]?.[0] ?? "";
    const quoted = rest ? undefined : given[index]?.groups?.quoted;
    if (!rest && quoted === undefined && /^["“]/.test(typed)) return false; // the quotation does not end
    const value = quoted ?? typed;
    return value === "" ? Boolean(optional) : !values || values.includes(value);
  });
}

/** Returns the unfinished word at the end of head, and the names or values that it can become. */
export function completeCommand(commands: Command[], head: string) {
  const words = head.replace(argumentPattern, (argument) => argument.replace(/\s/g, "_")).split(/\s+/);
  const typed = words.at(-1) ?? "";
  const start = nameIn(words[0]);
  if (words.length === 1) {
    const matches = commands.filter(({ name }) => start !== undefined && name.startsWith(start));
    return {
      typed,
      options: matches.map(({ name, description }) => ({ text: `/${name}`, note: description })),
    };
  }
  const argument = start ? calledIn(commands, head)?.arguments[words.length - 2] : undefined;
  const values = argument?.values?.filter((value) => value.toLowerCase().startsWith(typed.toLowerCase()));
  return { typed, options: (values ?? []).map((text) => ({ text, note: argument?.name ?? "" })) };
}
