import { Button, Code, Group, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { NotebookText, Paperclip, SearchIcon, SearchX } from "lucide-react";
import { useEffect, useState } from "react";
import useSWRInfinite from "swr/infinite";
import { Link, useLocation } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { Kind, messageKinds, tagValue } from "../relay/events";
import { api } from "../relay/http";
import { attachmentsOf, nameOf } from "../relay/media";
import type { SearchHit, SearchPage, SearchRequest } from "../relay/schema";
import { contextPath } from "../state/links";
import { formatDateTime, formatRecent } from "../ui/format";
import { Page } from "../ui/layout";
import { Author } from "../ui/people";
import { Async, Empty } from "../ui/states";
import { ChannelLabel } from "./ChannelLabel";
import { linesOf, type Snippet, textOf } from "./snippet";

/** The query is part of the address, in a form that the router leaves alone. */
const pathOf = (query: string) => (query ? `/search/${new URLSearchParams({ q: query })}` : "/search");
const queryOf = (hash: string) => new URLSearchParams(hash.replace("#/search/", "")).get("q") ?? "";

export default function Search() {
  const [location] = useLocation();
  const [text, setText] = useState(queryOf(window.location.hash));
  const [query] = useDebouncedValue(text.trim(), 250);
  useEffect(() => navigate(pathOf(query), { replace: true }), [query]);
  useEffect(() => {
    if (queryOf(window.location.hash) !== query) setText(queryOf(window.location.hash));
  }, [location]);
  return (
    <Page title="Search">
      <TextInput
        type="search"
        size="md"
        aria-label="Search messages"
        placeholder="Search messages"
        leftSection={<SearchIcon />}
        autoFocus
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
      {query ? (
        <Results query={query} />
      ) : (
        <Empty icon={SearchIcon} title="Search every channel you can read">
          Narrow it down with <Code>"a phrase"</Code>, <Code>from:me</Code>, <Code>from:"Maya Chen"</Code>,{" "}
          <Code>in:general</Code>, <Code>has:file</Code> or <Code>after:2026-01-31</Code>.
        </Empty>
      )}
    </Page>
  );
}

function Results({ query }: { query: string }) {
  const result = useSWRInfinite(
    (_, previous: SearchPage | null): SearchRequest => ({
      query,
      prefix: true,
      kinds: [...messageKinds, Kind.Canvas],
      cursor: previous?.next_cursor,
    }),
    (body) => api("POST /search", { body }),
  );
  const hits = result.data?.flatMap((page) => page.hits) ?? [];
  const last = result.data?.at(-1);
  // A search that stopped at its budget has not shown that nothing matches.
  const empty = !last?.next_cursor && (
    <Empty icon={SearchX} title="No results">
      Check the spelling, or try other words.
    </Empty>
  );
  return (
    <>
      {result.data?.some((page) => page.reindexing) && (
        <Text role="status" size="sm" c="dimmed">
          The search index is being rebuilt, so some messages may be missing.
        </Text>
      )}
      {result.data?.[0]?.any_word && (
        <Text role="status" size="sm" c="dimmed">
          No message has all of the words. These have some of them.
        </Text>
      )}
      <Async result={result}>
        {() => (hits.length === 0 ? empty : hits.map((hit) => <Result key={hit.event.id} {...hit} />))}
      </Async>
      {last?.searched_since && (
        <Text role="status" size="sm" c="dimmed">
          {`Messages from before ${formatDateTime(last.searched_since)} have not been searched yet.`}
        </Text>
      )}
      {last?.next_cursor && (
        <Button
          variant="default"
          loading={result.isValidating}
          onClick={() => result.setSize(result.size + 1)}
        >
          {last.searched_since ? "Search further back" : "More results"}
        </Button>
      )}
    </>
  );
}

/** Snippets are fragments of Markdown source, which cannot be parsed on their own. */
const stripMarkers = (text: string) => text.replace(/```\w*|`|\*\*|~~|^#{1,6} /g, "");

/** Removes the links to attachments, which are named by their hashes, and what a fragment has left of them. */
const stripFiles = (text: string) =>
  text.replace(
    /(?:!?\[[^\]\n]{0,255})?\]\(\S{0,200}\/[0-9a-f]{64}\S{0,20}|\S{1,200}\/[0-9a-f]{64}\S{0,20}/g,
    "",
  );

const highlight = (snippet: Snippet, clean = (text: string) => text) =>
  snippet.map(({ text, match }, i) => (match ? <mark key={i}>{text}</mark> : clean(text)));

function Result({ event, snippet }: SearchHit) {
  const channel = tagValue(event, "h");
  const isCanvas = event.kind === Kind.Canvas;
  const files = attachmentsOf(event);
  const lines = linesOf(snippet);
  const body = lines
    .filter((line) => !files.some((file) => nameOf(file) === textOf(line)))
    .flatMap((line) => [...line, { text: " ", match: false }]);
  const markedName = (name: string) =>
    highlight(lines.find((line) => textOf(line) === name) ?? [{ text: name, match: false }]);
  return (
    <Link className="card" to={isCanvas ? `/canvas/${channel}` : contextPath(event)}>
      <Group gap="xs" mb={6}>
        {isCanvas ? (
          <Group gap={6} fw={600}>
            <NotebookText /> Canvas
          </Group>
        ) : (
          <Author message={event} />
        )}
        <Text size="xs" c="dimmed">
          <ChannelLabel id={channel} /> · {formatRecent(event.created_at)}
        </Text>
      </Group>
      <div dir="auto">
        {highlight(body, (text) => stripMarkers(files.length > 0 ? stripFiles(text) : text))}
      </div>
      {files.map((file) => (
        <Group key={file.x} gap={6} mt={4} c="dimmed" wrap="nowrap">
          <Paperclip />
          <bdi>{markedName(nameOf(file))}</bdi>
        </Group>
      ))}
    </Link>
  );
}
