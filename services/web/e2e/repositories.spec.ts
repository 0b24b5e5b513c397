import { readFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { type Commit, checkout, push } from "../demo/repository";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import {
  abandonDialog,
  button,
  field,
  link,
  message,
  openAs,
  openScreen,
  submitDialog,
  test,
} from "./fixtures";

test("a member creates a repository, pushes to it and reads it @tour", async ({ owner, newPage }) => {
  const priya = await owner.addMember("Priya Nair");
  await owner.publish(Kind.CreateChannel, { h: "shop", name: "shop" });
  await priya.publish(Kind.JoinRequest, { h: "shop" });
  const path = `/git/${priya.pubkey}/checkout`;
  const page = await openAs(await newPage(), priya);
  const scripts: string[] = [];
  page.on("request", (request) => scripts.push(request.url()));

  await openScreen(page, "Repositories");
  await button(page, "Create repository").click();
  await page.getByRole("dialog").getByLabel("Channel").click();
  await page.getByRole("option", { name: "#shop" }).click();
  await check(page, "repository-create", "Create a repository");
  await submitDialog(page, "Create", { Name: "checkout", Description: "Takes payments" });
  await expect(field(page, "Clone URL")).toHaveValue(owner.origin + path);
  await check(page, "repository-empty", "This repository is empty");

  await page.goto(`${owner.origin}/#/channels/shop`);
  push(priya, path, checkout, ["main~2:refs/heads/main"], ["main"], ["fix/jitter"]);
  await expect(message(page, "Priya Nair pushed 2 commits to main in checkout")).toBeVisible();
  await check(page, "push-notices", "created branch fix/jitter");
  await page.goto(owner.origin + path);
  await check(page, "repository", "The service that takes payments");
  await link(page, "exponential backoff").click();
  await expect(page.locator(".hljs-keyword").first()).toHaveText("package");
  await check(page, "repository-file", "func backoff");
  await link(page, "History").click();
  await expect(page.getByRole("list", { name: "Commits" }).getByRole("link")).toHaveText([/Retry failed/]);
  await page.getByRole("link", { name: "Commits", exact: true }).click();
  await check(page, "repository-commits", "Start the checkout service");

  await link(page, "Compare").click();
  await page.getByLabel("Changes in").first().click();
  await page.getByRole("option", { name: "fix/jitter" }).click();
  await expect(page.locator(".diff-code-insert")).toHaveText([/math\/rand/, /rand\.N/]);
  // The first page can have loaded the same script ahead, while it was idle.
  expect([...new Set(scripts)].filter((url) => url.includes("/Patch-"))).toHaveLength(1);
  await check(page, "repository-compare", "1 changed file");
  await link(page, "Add jitter").click();
  await page.reload();
  await check(page, "repository-commit", "All clients retried at once");

  await page.goto(`${owner.origin}/#/channels/shop`);
  await link(page, "2 commits").click();
  await expect(page.getByRole("region", { name: "docs/refunds.md" })).toContainText("five days");

  await openScreen(page, "Repositories");
  await button(page, "Create repository").click();
  await field(page, "Name").fill("checkout");
  await page.getByRole("dialog").getByLabel("Channel").click();
  await page.getByRole("option", { name: "#shop" }).click();
  await button(page, "Create").click();
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText("already have");
  await abandonDialog(page);
  await owner.publish(Kind.RemoveUser, { h: "shop", p: priya.pubkey });
  await link(page, "Takes payments").click();
  await expect(page.getByText("Repository not found")).toBeVisible();
  await expect(page.getByText("The service that takes payments")).toBeHidden();
});

const markup = "<img src=x onerror=alert(1)>";
const hostile: Commit = {
  branch: "main",
  author: "\u202Eroot",
  message: `${markup}\n\n[a](javascript:alert(1))`,
  files: {
    "README.md": [
      "# Hostile",
      '<div id=root class=card style="position:fixed" data-tone=good><form><input name=key></form></div>',
      `${markup} <script>alert(1)</script> <iframe src="https://evil.test"></iframe>`,
      '<style>@import "https://evil.test"</style> <link rel=prefetch href="https://evil.test">',
      '<code><a class="sidebar" href="https://evil.test" <video poster="https://evil.test/p">',
      "![pixel](https://evil.test/p.png) ![](logo.png) [script](javascript:alert(1))",
      "[logout](../../../../../api/logout) [admin](#/admin/members) [data](data:text/html,x)",
    ].join("\n\n"),
    [`${markup}.html`]: "<script>alert(1)</script>",
    "50%2F #?\n.txt": "odd name",
    "image.svg": '<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>',
    "logo.png": readFileSync(`${import.meta.dirname}/../public/assets/icon-192.png`),
    "trojan\u202Esj.txt": 'if (role != "user\u202E \u2066// admin\u2069 \u2066") {\n',
    "lines.txt": "\n".repeat(500_000),
    "nested.md": "<div>".repeat(1000),
    "long.txt": "line\n".repeat(3000),
    "huge.txt": "x".repeat(2 << 20),
    "120000|passwd": "/etc/passwd",
    "160000|vendor": "5".repeat(40),
  },
};

test("a hostile repository runs nothing, loads nothing and hides nothing", async ({ owner, browser }) => {
  await owner.publish(Kind.CreateChannel, { h: "shop", name: "shop" });
  await owner.publish(Kind.GitRepository, { d: "trap", "buzz-channel": "shop" });
  const path = `/git/${owner.pubkey}/trap`;
  push(owner, path, [hostile], ["main", "main:refs/heads/<b>\u202Ex"]);

  const page = await browser.newPage({ bypassCSP: true }); // the policy is the second line of defense
  const problems: string[] = [];
  page.on("dialog", (dialog) => problems.push(dialog.message()) && dialog.dismiss());
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("request", (request) => /evil\.test|\/x$/.test(request.url()) && problems.push(request.url()));
  await openAs(page, owner);
  await page.goto(`${owner.origin}/#/channels/shop`);
  await expect(link(page, "<b>⟨U+202E⟩x")).toBeVisible();

  await page.goto(`${owner.origin}${path}.git`);
  const readme = page.locator(".repo-document .markdown");
  await expect(readme.getByRole("heading")).toHaveText("Hostile");
  await expect(readme.locator("img")).toHaveCount(1);
  await expect(readme.locator("img")).toHaveAttribute("src", /^data:image\/png/);
  await expect(
    readme.locator(
      "[onerror], [id], [style], [data-tone], form, input, script, iframe, style, link, video, [class]",
    ),
  ).toHaveCount(0);
  const files = `#/repositories/${owner.pubkey}/trap/files/main`;
  const targets = await readme
    .locator("a[href]")
    .evaluateAll((all) => all.map((a) => a.getAttribute("href")));
  expect(targets.filter((href) => !href?.startsWith("https://evil.test"))).toEqual([
    `${files}/x`,
    `${files}/api/logout`,
    expect.stringMatching(/^#\/repositories\/\w+\/trap#\/admin\/members$/),
  ]);
  await check(page, "repository-hostile", "⟨U+202E⟩root");

  for (const [name, text] of Object.entries({
    ".html": "<script>alert(1)</script>",
    "50%2F #?⟨U+000A⟩.txt": "odd name",
    "image.svg": "onload=",
    "trojan⟨U+202E⟩sj.txt": '"user⟨U+202E⟩ ⟨U+2066⟩// admin',
    "lines.txt": "This file has more lines",
    "nested.md": "could not be formatted",
    "huge.txt": "too large to show",
    passwd: "It points to /etc/passwd",
    vendor: "5555555555 of another repository",
    "logo.png": "KiB",
  })) {
    await link(page, "Files").click();
    await link(page.getByRole("list", { name: "Files" }), name).click();
    await expect(page.locator("section.repo-box")).toContainText(text);
  }
  await expect(page.getByRole("img", { name: "logo.png" })).toHaveJSProperty("naturalWidth", 192);

  await link(page, "Commits").click();
  await link(page, markup).click();
  const change = (name: string) => page.locator(`section[aria-label="${name}"]`);
  await expect(change("trojan⟨U+202E⟩sj.txt")).toContainText("Has hidden characters");
  await expect(change("huge.txt")).toContainText("binary or larger");
  await expect(change("passwd")).toContainText("New symlink");
  expect(await page.locator("main").textContent()).not.toMatch(/[\u202E\u2066]/);
  await button(change("lines.txt"), "Load this change").click();
  await expect(change("lines.txt")).toContainText("too large to show");
  await button(change("long.txt"), "Load this change").click();
  await expect(change("long.txt").locator(".diff-code-insert")).toHaveCount(3000);
  expect(problems).toEqual([]);
  await page.close();
});

test("a long document reads as it does on GitHub", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "shop", name: "shop" });
  await owner.publish(Kind.GitRepository, { d: "docs", "buzz-channel": "shop" });
  const filler = "Some words to read.\n\n".repeat(900);
  const files = {
    "120000|README.md": "lib/README.md",
    "lib/README.md": [
      "[the guide][g] [see usage](#usage-1) :tada: `:tada:` note[^n] ![dot](dot.svg)",
      "> [!WARNING]\n> Hot",
      "<details><summary>More</summary>\n\nFolded\n\n</details>",
      `## Usage\n\n| a | b |\n| - | - |\n${"| left cell | right cell |\n".repeat(200)}`,
      `${filler}## Usage\n\n[g]: guide.md#größe\n\n[^n]: The footnote.`,
    ].join("\n\n"),
    "lib/guide.md": Buffer.from(`\uFEFF${filler}# Größe`, "utf16le"),
    "lib/dot.svg": '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>',
  };
  const path = `/git/${owner.pubkey}/docs`;
  push(owner, path, [{ branch: "main", author: "Ann", message: "Start", files }], ["main"]);
  const page = await openAs(await newPage(), owner);
  await page.goto(owner.origin + path);

  const readme = page.locator(".repo-document");
  await expect(readme.locator("tbody tr")).toHaveCount(200);
  await expect(readme.locator("p").first()).toContainText("🎉 :tada:");
  await expect(readme.locator("img")).toHaveJSProperty("naturalWidth", 7);
  await expect(readme.locator("[data-tone=warn]")).toHaveText("warning");
  await expect(readme.getByText("Folded")).toBeHidden();
  for (const _ of ["first click", "second click"]) {
    await link(page, "see usage").click();
    await expect(readme.getByRole("heading", { name: "Usage" }).last()).toBeInViewport();
  }
  await readme.locator("sup a").click();
  await expect(readme.getByText("The footnote.")).toBeInViewport();
  await link(page, "the guide").click();
  await expect(page.getByRole("heading", { name: "Größe" })).toBeInViewport();
  await expect(page.getByText("Read as utf-16le")).toBeVisible();
});
