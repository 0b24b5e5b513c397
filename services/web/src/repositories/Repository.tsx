import { Button, Code, Group, Popover, Select, Stack, Text } from "@mantine/core";
import { Download, FolderGit2, GitBranch, GitCompareArrows, Lock } from "lucide-react";
import { Link } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { t, tRich } from "../i18n";
import { HttpError, relayUrl, useApi } from "../relay/http";
import type { Repository as Summary } from "../relay/schema";
import { codeBlock } from "../text/markup";
import { revealName } from "../text/reveal";
import { CopyField } from "../ui/actions";
import { useChannelLabel } from "../ui/ChannelLabel";
import { Heading, Page } from "../ui/layout";
import { Markdown } from "../ui/Markdown";
import { Async, Empty } from "../ui/states";
import { middlewares } from "../ui/theme";
import { Changes } from "./Changes";
import { History } from "./Commits";
import { Dropped } from "./Dropped";
import { Files } from "./Files";
import { type Repo, repoPath, viewPath } from "./paths";
import { Settings } from "./Settings";

export const cloneUrl = ({ owner, repo }: Repo) => relayUrl(`git/${owner}/${repo}`);

const relay = () => relayUrl().replace(/\/$/, "");
const login = () => `apiary login --relay ${relay()}`;

const isRefusal = (error: unknown) => error instanceof HttpError && [400, 403, 404].includes(error.status);

interface RepositoryProps {
  at: Repo;
  /** The rest of the address: the view, a revision, and a path or a second revision. */
  segments: string[];
}

export function Repository({ at, segments }: RepositoryProps) {
  const result = useApi("GET /api/repositories/{owner}/{repo}", { path: at });
  const channel = useChannelLabel(result.data?.channel ?? "");
  // Cached data must not stay on screen after the user has lost access.
  if (isRefusal(result.error)) {
    return (
      <Page title={t("Repository")}>
        <Empty icon={Lock} title={t("Repository not found")}>
          {t("It does not exist, or you are not a member of its channel.")}
        </Empty>
      </Page>
    );
  }
  return (
    <Page title={at.repo} icon={<FolderGit2 />} subtitle={result.data && channel} actions={<Clone at={at} />}>
      <Async result={result}>{(summary) => <Views at={at} segments={segments} summary={summary} />}</Async>
    </Page>
  );
}

function Clone({ at }: { at: Repo }) {
  return (
    <Popover
      position="bottom-end"
      width="min(26rem, 92vw)"
      shadow="md"
      middlewares={middlewares}
      trapFocus
      returnFocus
    >
      <Popover.Target>
        <Button size="xs" variant="default" leftSection={<Download />}>
          {t("Clone")}
        </Button>
      </Popover.Target>
      <Popover.Dropdown>
        <CopyField label={t("Clone URL")} value={cloneUrl(at)} />
        <Text size="xs" c="dimmed" mt="xs">
          {tRich("Run {login} and {setup} once, so that git acts as you.", {
            login: <Code>{login()}</Code>,
            setup: <Code>apiary git setup</Code>,
          })}
        </Text>
      </Popover.Dropdown>
    </Popover>
  );
}

function FirstPush({ at, branch }: { at: Repo; branch: string }) {
  const commands = [
    login(),
    `apiary git setup --relay ${relay()}`,
    `git remote add origin ${cloneUrl(at)}`,
    "git push -u origin HEAD",
  ];
  return (
    <Stack className="card" gap="xs">
      <Heading>{t("This repository is empty")}</Heading>
      <Text c="dimmed">
        {tRich("Run these commands in your project to push its current branch, such as {branch}.", {
          branch: <Code>{revealName(branch)}</Code>,
        })}
      </Text>
      <Markdown text={codeBlock(commands.join("\n"))} />
      <CopyField label={t("Clone URL")} value={cloneUrl(at)} />
    </Stack>
  );
}

function Views({ at, segments, summary }: RepositoryProps & { summary: Summary }) {
  const main = summary.default_branch;
  // A comparison with one revision is against the default branch.
  const isShort = segments[0] === "compare" && segments.length === 2;
  const [view = "files", ref = main, ...rest] = isShort ? segments.toSpliced(1, 0, main) : segments;
  const path = rest.join("/");
  const head = view === "compare" ? path || ref : ref;
  const isEmpty = summary.branches.length + summary.tags.length === 0;
  const historyTabs = [
    { label: t("Commits"), views: ["commits", "commit", "dropped"], to: viewPath(at, "commits", head) },
    { label: t("Compare"), views: ["compare"], to: repoPath(at, "compare", main, head) },
  ];
  const tabs = [
    { label: t("Files"), views: ["files"], to: isEmpty ? repoPath(at) : viewPath(at, "files", head) },
    ...(isEmpty ? [] : historyTabs),
    { label: t("Settings"), views: ["settings"], to: repoPath(at, "settings") },
  ];
  const picker = (label: string, value: string, to: (ref: string) => string) => (
    <RefPicker label={label} summary={summary} value={value} onChange={(ref) => navigate(to(ref))} />
  );
  const key = JSON.stringify(segments);
  const nav = (
    <nav className="repo-tabs" aria-label={t("Repository")}>
      {tabs.map(({ label, views, to }) => (
        <Link key={views[0]} to={to} aria-current={views.includes(view) && "page"}>
          {label}
        </Link>
      ))}
    </nav>
  );
  if (view === "settings" || (isEmpty && view !== "dropped")) {
    return (
      <>
        {nav}
        {view === "settings" ? (
          <Settings name={at.repo} summary={summary} />
        ) : (
          <FirstPush at={at} branch={main} />
        )}
      </>
    );
  }
  return (
    <>
      {nav}
      {(view === "files" || view === "commits") && (
        <Group gap="xs">
          {picker(t("Branch or tag"), ref, (next) => viewPath(at, view, next, path))}
          <nav className="repo-path" aria-label={t("Path")}>
            {[at.repo, ...rest].map((name, i) => (
              <Link key={i} to={viewPath(at, view, ref, rest.slice(0, i).join("/"))}>
                <bdi>{revealName(name)}</bdi>
              </Link>
            ))}
          </nav>
          {view === "commits" && (
            <Button component={Link} to={repoPath(at, "dropped")} size="xs" variant="default" ml="auto">
              {t("Dropped commits")}
            </Button>
          )}
        </Group>
      )}
      {view === "dropped" && <Dropped at={at} />}
      {view === "files" && <Files key={key} at={at} revision={ref} path={path} />}
      {view === "commits" && <History key={key} at={at} revision={ref} path={path} />}
      {view === "commit" && <Changes key={key} at={at} head={ref} />}
      {view === "compare" && (
        <>
          <Group gap="xs">
            <Group gap="xs">
              <Text c="dimmed">{t("Changes in")}</Text>
              {picker(t("Changes in"), head, (next) => repoPath(at, "compare", ref, next))}
            </Group>
            <Group gap="xs">
              <Text c="dimmed">{t("if merged into")}</Text>
              {picker(t("If merged into"), ref, (next) => repoPath(at, "compare", next, head))}
            </Group>
          </Group>
          {head === ref ? (
            isShort ? (
              <Files at={at} revision={ref} path="" />
            ) : (
              <Empty icon={GitCompareArrows} title={t("Choose two different branches or tags")} />
            )
          ) : (
            <Changes
              key={key}
              at={at}
              base={ref}
              head={head}
              mergeable={[ref, head].every((name) => summary.branches.includes(name))}
            />
          )}
        </>
      )}
    </>
  );
}

interface RefPickerProps {
  label: string;
  summary: Summary;
  value: string;
  onChange(ref: string): void;
}

function RefPicker({ label, summary: { branches, tags }, value, onChange }: RefPickerProps) {
  const option = (name: string) => ({ value: name, label: revealName(name) });
  const isBranch = new Set(branches);
  const isRef = isBranch.has(value) || tags.includes(value);
  const groups = [
    { group: t("Commit"), items: isRef ? [] : [{ value, label: revealName(value.slice(0, 10)) }] },
    { group: t("Branches"), items: branches.map(option) },
    // An imported repository can have a tag with a branch's name.
    { group: t("Tags"), items: tags.map((name) => option(isBranch.has(name) ? `refs/tags/${name}` : name)) },
  ];
  const taken = new Set<string>();
  const isNew = ({ value }: { value: string }) => !taken.has(value) && taken.add(value);
  return (
    <Select
      aria-label={label}
      size="xs"
      w={190}
      leftSection={<GitBranch />}
      data={groups.map(({ group, items }) => ({ group, items: items.filter(isNew) }))} // Select rejects duplicates
      value={value}
      onChange={(ref) => ref && onChange(ref)}
      onFocus={(event) => event.target.select()}
      limit={100}
      nothingFoundMessage={t("No such branch or tag")}
      allowDeselect={false}
      searchable
    />
  );
}
