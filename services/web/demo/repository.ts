import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Kind, now } from "../src/relay/events";
import type { Client } from "./client";

export interface Commit {
  branch: string;
  /** The branch that a new branch starts from. */
  from?: string;
  author: string;
  message: string;
  /** Contents by path. A path may start with a Git file mode and "|". */
  files: Record<string, string | Buffer>;
}

/** Returns the input of git fast-import for a commit. */
function script({ branch, from, author, message, files }: Commit, time: number): Buffer[] {
  const data = (content: string | Buffer) => [`data ${Buffer.byteLength(content)}\n`, content, "\n"];
  const changes = Object.entries(files).flatMap(([name, content]) => {
    const [, mode = "100644", path] = name.match(/^(?:(\d{6})\|)?(.*)$/s) ?? [];
    if (mode === "160000") return [`M ${mode} ${content} ${JSON.stringify(path)}\n`];
    return [`M ${mode} inline ${JSON.stringify(path)}\n`, ...data(content)];
  });
  const header = `commit refs/heads/${branch}\ncommitter ${author} <dev@example.com> ${time} +0000\n`;
  return [header, ...data(message), from ? `from refs/heads/${from}\n` : "", ...changes].map((part) =>
    Buffer.from(part),
  );
}

/** Creates the commits, and then makes one push for each list of refspecs. */
export function push(user: Client, repositoryPath: string, commits: Commit[], ...pushes: string[][]) {
  const { host, port } = new URL(user.origin);
  const token = user.sign(Kind.HTTPAuth, [
    ["u", user.origin + repositoryPath],
    ["method", "GET"],
  ]);
  const headers = [`Host: ${host}`, `Authorization: Nostr ${btoa(JSON.stringify(token))}`];
  const cwd = mkdtempSync(join(tmpdir(), "apiary-git-"));
  const git = (args: string[], input?: Buffer) =>
    execFileSync("git", [...headers.flatMap((header) => ["-c", `http.extraHeader=${header}`]), ...args], {
      cwd,
      input,
      env: { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: "1", GIT_TERMINAL_PROMPT: "0" },
    });
  try {
    git(["init", "--quiet", "--bare", "--initial-branch=main"]);
    const timed = commits.flatMap((commit, i) => script(commit, now() - 3600 * (commits.length - i)));
    git(["fast-import", "--quiet"], Buffer.concat(timed));
    for (const refs of pushes) git(["push", "--quiet", `http://127.0.0.1:${port}${repositoryPath}`, ...refs]);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

const readme = `# Checkout

The service that takes payments. It retries a failed charge
with [exponential backoff](payments/retry.go).

## Run it

\`\`\`sh
go run . --listen :8080
\`\`\`
`;

const retry = (imports: string, delay: string) => `package payments

import (
${imports}	"time"
)

// backoff returns the delay before the given attempt.
func backoff(attempt int) time.Duration {
	delay := 100 * time.Millisecond << attempt
	return ${delay}
}
`;

/** The history of the demo's repository. */
export const checkout: Commit[] = [
  {
    branch: "main",
    author: "Tomás Rivera",
    message: "Start the checkout service",
    files: { "README.md": readme, "go.mod": "module example.com/checkout\n" },
  },
  {
    branch: "main",
    author: "Tomás Rivera",
    message: "Retry failed charges",
    files: { "payments/retry.go": retry("", "min(delay, 5*time.Second)") },
  },
  {
    branch: "main",
    author: "Tomás Rivera",
    message: "Describe refunds",
    files: { "docs/refunds.md": "# Refunds\n\nA refund takes up to five days.\n" },
  },
  {
    branch: "fix/jitter",
    from: "main",
    author: "Tomás Rivera",
    message: "Add jitter to payment retries\n\nAll clients retried at once after an outage.",
    files: { "payments/retry.go": retry('\t"math/rand/v2"\n', "rand.N(min(delay, 5*time.Second))") },
  },
];
