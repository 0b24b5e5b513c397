import { Button, Code, Group, SegmentedControl, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { NotebookText, Paperclip, SearchIcon, SearchX } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import useSWRInfinite from "swr/infinite";
import { Link, useLocation } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { t, tContext, tRich } from "../../i18n";
import { Kind, messageKinds, tagValue } from "../../relay/events";
import { api, relayUrl } from "../../relay/http";
import { currentVersion, nameOf } from "../../relay/media";
import type { SearchHit, SearchPage, SearchRequest } from "../../relay/schema";
import { useChannels, visibleChannels } from "../../state/channels";
import { contextPath, messagePath, searchPath } from "../../state/links";
import { readMatching, useReader } from "../../state/lists";
import { everybody, profileOf, useProfiles } from "../../state/people";
import { cardsOf, idsOf, linkedIds } from "../../state/quotes";
import { Match, matcher } from "../../text/match";
import { announce } from "../../ui/announce";
import { ChannelLabel } from "../../ui/ChannelLabel";
import { dismissAll } from "../../ui/dismiss";
import { describeError, formatDateTime, formatRecent } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Author } from "../../ui/people";
import { Async, Empty } from "../../ui/states";
import { insertText } from "../composer/formatting";
import { Card } from "../content/Card";
import { isNameOf, notAFilter, readOperators } from "./operators";
import { useScrollPlace, useSort } from "./place";
import { linesOf, type Snippet, textOf, withoutLinks, withoutMarkers } from "./snippet";
import { useOperatorSuggestions } from "./useOperatorSuggestions";

const queryOf = (hash: string) => new URLSearchParams(hash.replace("#/search/", "")).get("q") ?? "";

const orders = () => [
  { value: "relevance", label: t("Best match") },
  { value: "recent", label: t("Newest") },
];

const help = () =>
  tRich(
    'Narrow it down with <code>"a phrase"</code>, {fromMe}, {fromName}, {inChannel}, {inConversation}, {hasFile} or {afterDate}.',
    {
      code: (text) => <Code>{text}</Code>,
      fromMe: <Code>from:me</Code>,
      fromName: <Code>from:"Maya Chen"</Code>,
      inChannel: <Code>in:general</Code>,
      inConversation: <Code>in:@Maya</Code>,
      hasFile: <Code>has:file</Code>,
      afterDate: <Code>after:2026-01-31</Code>,
    },
  );

const fieldId = "search";

/** Shows the search with the focus in its field. If it is on screen already, typing replaces its query. */
export const openSearch = () => dismissAll(focusSearch);

function focusSearch() {
  const field = document.getElementById(fieldId);
  if (!(field instanceof HTMLInputElement)) return navigate("/search");
  field.focus();
  field.select();
}

export function Search() {
  const input = useRef<HTMLInputElement>(null);
  const [location] = useLocation();
  const [text, setText] = useState(queryOf(window.location.hash));
  const [query] = useDebouncedValue(text.trim(), 250);
  const sort = useSort();
  const [caret, setCaret] = useState(0);
  const suggestions = useOperatorSuggestions(text.slice(0, caret), (operator, start) => {
    const restOfWord = text.slice(caret).match(/^\S*\s?/)?.[0] ?? "";
    if (input.current) insertText(input.current, `${operator} `, start, caret + restOfWord.length);
  });
  useEffect(() => navigate(searchPath(query), { replace: true }), [query]);
  useEffect(() => {
    if (queryOf(window.location.hash) !== query) setText(queryOf(window.location.hash));
  }, [location]);
  return (
    <Page
      title={t("Search")}
      actions={
        <SegmentedControl
          size="xs"
          aria-label={tContext("sorting", "Order")}
          data={orders()}
          value={sort}
          onChange={(value) => useSort.setState(value)}
        />
      }
    >
      <TextInput
        ref={input}
        id={fieldId}
        type="search"
        size="md"
        aria-label={t("Search messages")}
        placeholder={t("Search messages")}
        leftSection={<SearchIcon />}
        autoFocus
        autoComplete="off"
        aria-autocomplete="list"
        aria-controls={suggestions.listId}
        aria-activedescendant={suggestions.activeId}
        value={text}
        onChange={({ target }) => {
          setText(target.value);
          setCaret(target.selectionStart ?? 0);
        }}
        onSelect={({ currentTarget }) => setCaret(currentTarget.selectionStart ?? 0)}
        onKeyDown={(event) => suggestions.handleKey(event) && event.preventDefault()}
      />
      {suggestions.list}
      {query ? (
        <Results text={query} sort={sort} isUnfinished={Boolean(suggestions.list)} />
      ) : (
        <Empty icon={SearchIcon} title={t("Search every channel you can read")}>
          {help()}
        </Empty>
      )}
    </Page>
  );
}

function useOperators(text: string) {
  const joined = useChannels().data ?? [];
  const direct = /in[:：]/i.test(text) ? joined.filter(({ type }) => type === "direct") : [];
  useProfiles(direct.flatMap(({ peers }) => peers));
  const conversations = direct.map(({ id, peers }) => ({
    id,
    names: peers.map((key) => profileOf(key).name),
  }));
  const operators = readOperators(text, conversations);
  return {
    ...operators,
    channels: operators.channels.filter((name) => !joined.some(({ id }) => id === name)),
  };
}

/** The relay finds nothing for a name that it cannot resolve, so this says which name that was. */
function NoResults({ channels, authors }: { channels: string[]; authors: string[] }) {
  const { data: reason, isCurrent } = useReader(JSON.stringify([channels, authors]), async (read) => {
    for (const text of channels) {
      const { items } = await readMatching(read, visibleChannels, text);
      if (!items.some(({ id, name }) => id === text || matcher(text)(name) === Match.Whole))
        return t("You can see no channel named {name}.", { name: text });
    }
    for (const text of authors.filter((text) => !/^(me$|npub1|[0-9a-f]{64}$)|@/i.test(text))) {
      const { items, next } = await read(everybody, text);
      if (next || items.some(({ pubkey }) => isNameOf(profileOf(pubkey).name, text))) continue;
      // The relay also knows the names of people who have left.
      const { hits } = await api("POST /search", { body: { query: `from:"${text}"`, limit: 1 } });
      if (hits.length === 0)
        return t("No current member is named {name}. Use a first name or a whole name.", { name: text });
    }
  });
  return (
    <Empty icon={SearchX} title={t("No results")}>
      {(isCurrent && reason) || t("Check the spelling, or try other words.")}
    </Empty>
  );
}

const describeCount = (count: number, query: string, hasMore: boolean) =>
  hasMore
    ? t("{count, plural, one {# result} other {# results}} so far for {query}", { count, query })
    : t("{count, plural, one {# result} other {# results}} for {query}", { count, query });

/** While isUnfinished is true, the user is choosing a value, so the query is not criticized. */
function Results({ text, sort, isUnfinished }: { text: string; sort: string; isUnfinished: boolean }) {
  const { query, problems: unknown, ...names } = useOperators(text);
  const result = useSWRInfinite(
    (_, previous: SearchPage | null): SearchRequest => ({
      query,
      sort,
      prefix: true,
      kinds: [...messageKinds, Kind.Canvas],
      cursor: previous?.next_cursor,
    }),
    (body) => api("POST /search", { body }),
  );
  const hits = result.data?.flatMap((page) => page.hits) ?? [];
  const last = result.data?.at(-1);
  const problems = [...unknown, ...(last?.invalid_filters ?? []).map(notAFilter)];
  const count = last && describeCount(hits.length, text, Boolean(last.next_cursor));
  useEffect(() => {
    if (count) announce(count);
  }, [count]);
  useScrollPlace(`${sort} ${query}`, hits.length > 0);
  // A search that stopped at its budget has not shown that nothing matches.
  const empty = !last?.next_cursor && problems.length === 0 && !isUnfinished && <NoResults {...names} />;
  return (
    <>
      {problems.length > 0 && !isUnfinished && (
        <Text role="status" size="sm">
          <span data-tone="warn">{problems.join(" ")}</span> {help()}
        </Text>
      )}
      {result.data?.some((page) => page.reindexing) && (
        <Text role="status" size="sm" c="dimmed">
          {t("The search index is being rebuilt, so some messages may be missing.")}
        </Text>
      )}
      {result.data?.[0]?.any_word && (
        <Text role="status" size="sm" c="dimmed">
          {t("No message has all of the words. These have some of them.")}
        </Text>
      )}
      <Async result={result}>
        {() => (hits.length === 0 ? empty : hits.map((hit) => <Result key={hit.event.id} {...hit} />))}
      </Async>
      {last?.searched_since && (
        <Text role="status" size="sm" c="dimmed">
          {t("Messages from before {time} have not been searched yet.", {
            time: formatDateTime(last.searched_since),
          })}
        </Text>
      )}
      {last && result.error && (
        <Text role="alert" size="sm" data-tone="bad">
          {describeError(result.error)}
        </Text>
      )}
      {last?.next_cursor && (
        <Button
          variant="default"
          loading={result.isValidating}
          onClick={() => result.setSize((result.data?.length ?? 0) + 1)}
        >
          {last.searched_since ? t("Search further back") : t("More results")}
        </Button>
      )}
    </>
  );
}

const highlight = (snippet: Snippet) =>
  snippet.map(({ text, match }, i) => (match ? <mark key={i}>{text}</mark> : text));

function Result({ event, edit, snippet }: SearchHit) {
  const channel = tagValue(event, "h");
  const isCanvas = event.kind === Kind.Canvas;
  const { files } = currentVersion(event, edit);
  const links = [
    ...files.map(({ url }) => url),
    ...linkedIds((edit ?? event).content).map((id) => relayUrl(`#${messagePath(id)}`)),
    ...((edit ?? event).content.match(/nostr:(?:nevent|note)1\w+/g) ?? []),
  ];
  const lines = linesOf(withoutLinks(snippet, links));
  const body = lines
    .filter((line) => !files.some((file) => nameOf(file) === textOf(line)))
    .flatMap((line) => [...line, { text: "\n", match: false }]);
  const markedName = (name: string) =>
    highlight(lines.find((line) => textOf(line) === name) ?? [{ text: name, match: false }]);
  return (
    <Link className="card" to={isCanvas ? `/canvas/${channel}` : contextPath(event)}>
      <Group gap="xs" mb={6}>
        {isCanvas ? (
          <Group gap={6} fw={600}>
            <NotebookText /> {t("Canvas")}
          </Group>
        ) : (
          <Author message={event} />
        )}
        <Text size="xs" c="dimmed">
          <ChannelLabel id={channel} /> · {formatRecent(event.created_at)}
        </Text>
      </Group>
      <div dir="auto">{highlight(withoutMarkers(body))}</div>
      {idsOf(cardsOf(event, edit, true)).map((id) => (
        <Card key={id} id={id} to={false} />
      ))}
      {files.map((file) => (
        <Group key={file.x} gap={6} mt={4} c="dimmed" wrap="nowrap">
          <Paperclip />
          <bdi>{markedName(nameOf(file))}</bdi>
        </Group>
      ))}
    </Link>
  );
}
