import { Anchor, Text } from "@mantine/core";
import { lazy, type PropsWithChildren, Suspense } from "react";
import { Link } from "wouter";
import { type Event, tagsNamed, tagValue } from "../relay/events";
import { plural } from "../ui/format";
import { Name } from "../ui/people";
import { type Repo, repoPath, viewPath } from "./paths";
import { revealName } from "./reveal";

const ChangeCard = lazy(() => import("./ChangeCard"));

/** The relay stops counting commits at this number. */
const maxCommits = 1000;

/** Reports whether a message announces a push. Only the relay can set the tag. */
export const isPushNotice = (event: Event) => tagValue(event, "apiary:notice") === "git_push";

const To = ({ to, children }: PropsWithChildren<{ to: string }>) => (
  <Anchor component={Link} inherit underline="always" to={to}>
    <bdi>{children}</bdi>
  </Anchor>
);

/** merged is the full name of the branch that the update merged, if any. */
function Update({ at, tag, merged }: { at: Repo; tag: string[]; merged?: string }) {
  const [, ref = "", change, before = "", after = "", commits] = tag;
  const type = ref.startsWith("refs/tags/") ? "tag" : "branch";
  const name = ref.replace(/^refs\/\w+\//, "");
  const isNewBranch = change === "created" && type === "branch";
  const target = (
    <To to={isNewBranch ? repoPath(at, "compare", name) : viewPath(at, "files", name)}>{revealName(name)}</To>
  );
  const count = Number(commits);
  if (change === "deleted")
    return (
      <>
        deleted {type} <bdi>{revealName(name)}</bdi>
      </>
    );
  if (change === "created")
    return (
      <>
        created {type} {target}
      </>
    );
  if (change === "forced") return <>force-pushed {target}</>;
  const changes = count === 1 ? repoPath(at, "commit", after) : repoPath(at, "compare", before, after);
  if (merged)
    return (
      <>
        merged{" "}
        <To to={repoPath(at, "compare", before, after)}>{revealName(merged.replace("refs/heads/", ""))}</To>{" "}
        into {target}
      </>
    );
  return (
    <>
      pushed <To to={changes}>{count > 0 && count < maxCommits ? plural(count, "commit") : "commits"}</To> to{" "}
      {target}
    </>
  );
}

/** The text of a push notice, with links to the changes. */
export function PushNotice({ event }: { event: Event }) {
  const [, owner = "", repo = ""] = tagsNamed(event, "repository")[0] ?? [];
  const at = { owner, repo };
  const more = tagValue(event, "more");
  const [, ref = "", , , commit = ""] = tagsNamed(event, "ref")[0] ?? [];
  return (
    <>
      <Text c="dimmed" style={{ overflowWrap: "anywhere" }}>
        <Text span inherit fw={600} c="var(--mantine-color-text)">
          <Name pubkey={tagValue(event, "pusher")} />
        </Text>{" "}
        {tagsNamed(event, "ref").map((tag, i) => (
          <span key={tag[1]}>
            {i > 0 && ", "}
            <Update at={at} tag={tag} merged={tagValue(event, "merged")} />
          </span>
        ))}
        {more && `, and changed ${more} more`} in <To to={repoPath(at)}>{repo}</To>.
      </Text>
      {tagValue(event, "agent") && (
        <Suspense>
          <ChangeCard at={at} branch={ref.replace("refs/heads/", "")} commit={commit} />
        </Suspense>
      )}
    </>
  );
}
