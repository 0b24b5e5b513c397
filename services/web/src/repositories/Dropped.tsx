import { Button, Group, Stack, Text, TextInput } from "@mantine/core";
import { GitCommitHorizontal } from "lucide-react";
import { useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { t } from "../i18n";
import { codeOf } from "../relay/errors";
import { api, reload, useApi } from "../relay/http";
import type { DroppedCommit } from "../relay/schema";
import { revealName } from "../text/reveal";
import { openForm } from "../ui/actions";
import { formatDateTime } from "../ui/format";
import { Heading } from "../ui/layout";
import { ShowMore } from "../ui/ShowMore";
import { Async, Empty } from "../ui/states";
import { type Repo, viewPath } from "./paths";

const shortName = (ref: string) => ref.replace(/^refs\/(heads|tags)\//, "");

function openRecover(at: Repo, { id }: DroppedCommit) {
  openForm({
    title: t("Recover this commit"),
    body: (
      <TextInput
        name="branch"
        label={t("New branch")}
        defaultValue={`recovered-${id.slice(0, 7)}`}
        required
        data-autofocus
      />
    ),
    submit: t("Create branch"),
    onSubmit: async (field) => {
      const branch = field("branch");
      await api("POST /api/repositories/{owner}/{repo}/recover", {
        path: at,
        body: { commit: id, branch },
      }).catch((error) => {
        throw codeOf(error) === "conflict"
          ? new Error(t("This name is already in use. Choose another."))
          : error;
      });
      await reload("GET /api/repositories/{owner}/{repo}");
      navigate(viewPath(at, "commits", branch));
    },
  });
}

/** A page of the commits that force pushes and deletions have dropped, followed by the next one on request. */
export function Dropped({ at, skip }: { at: Repo; skip?: number }) {
  const [expanded, setExpanded] = useState(false);
  const result = useApi("GET /api/repositories/{owner}/{repo}/dropped", { path: at, query: { skip } });
  return (
    <Async result={result}>
      {({ commits, next }) => (
        <>
          {commits.length > 0 && !skip && <Heading>{t("Dropped commits")}</Heading>}
          {commits.length === 0 && !skip && (
            <Empty icon={GitCommitHorizontal} title={t("No dropped commits")}>
              {t("What a force push or a deleted branch drops stays here for 30 days.")}
            </Empty>
          )}
          {commits.map((commit) => (
            <Group key={commit.id + commit.ref + commit.dropped_at} className="card" wrap="nowrap">
              <Stack gap={2} flex={1} miw={0}>
                <Text fw={550} truncate>
                  <code>{commit.id.slice(0, 7)}</code> <bdi>{revealName(commit.subject)}</bdi>
                </Text>
                <Text size="xs" c="dimmed">
                  {t("Dropped from {branch} on {time}", {
                    branch: revealName(shortName(commit.ref)),
                    time: formatDateTime(Date.parse(commit.dropped_at) / 1000),
                  })}
                </Text>
              </Stack>
              <Button size="xs" variant="default" flex="none" onClick={() => openRecover(at, commit)}>
                {t("Recover")}
              </Button>
            </Group>
          ))}
          {next &&
            (expanded ? <Dropped at={at} skip={next} /> : <ShowMore onClick={() => setExpanded(true)} />)}
        </>
      )}
    </Async>
  );
}
