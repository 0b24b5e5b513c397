import { Group, Text } from "@mantine/core";
import { GitMerge } from "lucide-react";
import { useState } from "react";
import { api } from "../relay/http";
import type { Diff } from "../relay/schema";
import { me } from "../relay/session";
import { useProfile } from "../state/people";
import { ActionButton } from "../ui/actions";
import { describeError } from "../ui/format";
import { CommitLink } from "./Commits";
import type { Repo } from "./paths";
import { revealName } from "./reveal";

interface MergeProps {
  at: Repo;
  base: string;
  branch: string;
  /** What is on the screen. The relay merges its head commit, or nothing. */
  diff: Diff;
  reload(): Promise<unknown>;
}

/** Offers to merge a branch, and shows the outcome. */
export function Merge({ at, base, branch, diff, reload }: MergeProps) {
  const [{ commit, error }, setOutcome] = useState<{ commit?: string; error?: unknown }>({});
  const { name: author } = useProfile(me());
  const target = <code>{revealName(base)}</code>;
  const merge = () =>
    api("POST /api/repositories/{owner}/{repo}/merge", {
      path: at,
      body: { base, branch, commit: diff.head.id, author },
    }).then(setOutcome, (error) => setOutcome({ error }));
  if (commit || !diff.commits) {
    return (
      <Group className="card" gap="sm" role="status" wrap="nowrap">
        <GitMerge data-tone="good" />
        <Text>
          <b>Merged.</b> {target} has every commit of this branch
          {commit && (
            <>
              , and is now at <CommitLink at={at} id={commit} />
            </>
          )}
          .
        </Text>
      </Group>
    );
  }
  return (
    <Group className="card" gap="sm">
      {error ? (
        <>
          <Text flex="1 16rem" role="alert" data-tone="bad">
            Not merged. {describeError(error)}
          </Text>
          <ActionButton action={() => reload().then(() => setOutcome({}))}>Reload changes</ActionButton>
        </>
      ) : (
        <>
          <Text flex="1 16rem">
            Merge the changes below, up to <CommitLink at={at} id={diff.head.id} />, into {target}.
            {diff.more_files && " That includes files that are not shown."}
          </Text>
          <ActionButton variant="filled" leftSection={<GitMerge />} action={merge}>
            Merge
          </ActionButton>
        </>
      )}
    </Group>
  );
}
