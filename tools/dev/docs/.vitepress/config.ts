import { posix } from 'node:path';
import { defineConfig, type MarkdownRenderer } from 'vitepress';

import { address, repository, sections, sourceOf } from '../pages.ts';

const contributors = sections.at(-1)!;

/** A search for a task should not find the design records. */
function isSearchable(file: string): boolean {
  return !file.includes('/adr/') && !contributors.pages.some((page) => page.file === file);
}

/** Renders the pages as GitHub does, for which they are written. */
function likeGitHub(md: MarkdownRenderer): void {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    const page = sourceOf(env.relativePath);
    for (const token of tokens.flatMap((block) => block.children ?? [])) {
      const link = token.type === 'link_open' ? token.attrGet('href')! : '#';
      if (link.startsWith('#') || URL.canParse(link)) continue;
      const [file, anchor] = link.split('#');
      token.attrSet('href', address(posix.join(posix.dirname(page), file)) + (anchor ? '#' + anchor : ''));
    }
  });
  // Vue would evaluate a workflow's {{placeholder}}.
  const render = md.renderer.render.bind(md.renderer);
  md.renderer.render = (...args) => render(...args).replaceAll('{{', '&#123;&#123;');
  const renderCode = md.renderer.rules.fence!;
  md.renderer.rules.fence = (tokens, i, ...rest) =>
    tokens[i].info === 'mermaid'
      ? `<Diagram source="${md.utils.escapeHtml(tokens[i].content)}" />`
      : renderCode(tokens, i, ...rest);
}

export default defineConfig({
  title: 'Apiary',
  description: 'The manual of Apiary, a self-hosted chat server for teams and their agents.',
  srcDir: '.pages',
  base: process.env.SITE_BASE || '/',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: {
    attrs: { disable: true },
    linkify: false,
    languageAlias: { haproxy: 'ini', caddyfile: 'ini' },
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replaceAll(/[^\w -]/g, '')
          .replaceAll(' ', '-'),
    },
    config: likeGitHub,
  },
  transformPageData(page) {
    page.filePath = sourceOf(page.relativePath);
  },
  vite: { build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    sidebar: sections.map((section) => ({
      text: section.title,
      collapsed: true,
      items: section.pages.map((page) => ({ text: page.title, link: address(page.file) })),
    })),
    outline: [2, 3],
    editLink: { pattern: `${repository}/edit/main/:path` },
    nav: [{ text: 'Source', link: repository }],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        _render: (text, env, md) => (isSearchable(sourceOf(env.relativePath)) ? md.render(text, env) : ''),
        miniSearch: {
          options: {
            // Terms match as prefixes, so "a" would match most words. The browser gets this function as text.
            processTerm: (term) => (/^(an?|and|the|to|of|on|in|how|i|my)$/i.test(term) ? null : term.toLowerCase()),
          },
          searchOptions: { combineWith: 'AND', fuzzy: 0.1 },
        },
      },
    },
  },
});
