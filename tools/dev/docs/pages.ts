// Which files of the repository are in the site, and where. The manual's index decides both the pages and the
// navigation, so that the site and the repository cannot disagree.
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

export const root = join(import.meta.dirname, '../../..');
export const repository = 'https://github.com/apiary-relay/apiary';
const manual = 'services/docs/';

export interface Section {
  title: string;
  pages: { title: string; file: string }[];
}

/** Each heading of the index whose table starts its rows with links. */
export const sections: Section[] = readFileSync(join(root, manual, 'README.md'), 'utf8')
  .split(/^## /m)
  .map((text) => ({
    title: text.slice(0, text.indexOf('\n')),
    pages: [...text.matchAll(/^\| \[([^\]]+)\]\(([^)#]+)\) \|/gm)].map(([, title, link]) => ({
      title,
      file: posix.join(manual, link),
    })),
  }))
  .filter((section) => section.pages.length > 0);

/** The files of the site, relative to the repository. */
export const files = new Set([
  ...globSync(manual + '**/*.{md,png}', { cwd: root }),
  ...sections.flatMap((section) => section.pages.map((page) => page.file)).filter((file) => file.endsWith('.md')),
]);

/** Returns the path of a file within the site's sources. */
export function sitePath(file: string): string {
  return file
    .replace(manual, '')
    .replace(/^\.github\//, '')
    .replace(/README\.md$/, 'index.md');
}

const bySitePath = new Map([...files].map((file) => [sitePath(file), file]));

/** Reverses sitePath. */
export function sourceOf(path: string): string {
  return bySitePath.get(path) ?? path;
}

/** Returns the address of a file: its page if it has one, or else its place in the repository. */
export function address(file: string): string {
  if (!existsSync(join(root, file))) throw new Error(`broken link to ${file}`);
  return files.has(file) ? '/' + sitePath(file) : `${repository}/blob/main/${file}`;
}
