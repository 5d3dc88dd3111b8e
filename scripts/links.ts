// Checks the relative links of all Markdown files, and the pages that source files name. External URLs are not fetched.
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MARKDOWN_LINK = /\]\((?![a-z]+:)(?<target>[^)\s]+)\)/gu;
/** A page named in a comment or a message, by its path from the repository's root. */
const PAGE_REFERENCE = /(?<![\w/.-])(?<target>docs\/[\w/-]+\.md(?:#[\w-]+)?)/gu;
const pages = ['*.md', '{bench,docs,examples,packages,test}/**/*.md'];
const sources = ['*.yml', 'Dockerfile', 'examples/**/*.yaml', 'packages/*/src/**/*.ts', '{bench,scripts}/*.{ts,sh}'];

/** Blanks fenced code blocks, and keeps the line numbers. */
function withoutCodeBlocks(markdown: string): string {
  return markdown.replaceAll(/^ *```[^]*?^ *```/gmu, (block) => block.replaceAll(/[^\n]/gu, ''));
}

/** The anchors that GitHub generates for a page's headings. A repeated heading gets the suffix -1, -2 and so on. */
function anchorsOf(markdown: string): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const heading of withoutCodeBlocks(markdown).match(/(?<=^#+ ).*/gmu) ?? []) {
    const slug = heading
      .toLowerCase()
      .replaceAll(/\]\([^)]*\)|[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let count = 1; anchors.has(anchor); count++) anchor = `${slug}-${count}`;
    anchors.add(anchor);
  }
  return anchors;
}

function problemWith(path: string, anchor: string | undefined): string | undefined {
  if (!existsSync(path)) return 'no such file';
  if (anchor === undefined || (path.endsWith('.md') && anchorsOf(readFileSync(path, 'utf8')).has(anchor)))
    return undefined;
  return 'no such heading';
}

/** @returns one line `FILE:LINE: TARGET: PROBLEM` for each broken link */
export function checkLinks(root: string): readonly string[] {
  const problems: string[] = [];
  for (const file of globSync([...pages, ...sources], { cwd: root, exclude: ['**/node_modules'] }).toSorted()) {
    const isPage = file.endsWith('.md');
    const text = readFileSync(join(root, file), 'utf8');
    for (const [index, line] of (isPage ? withoutCodeBlocks(text) : text).split('\n').entries())
      for (const [, target = ''] of line.matchAll(isPage ? MARKDOWN_LINK : PAGE_REFERENCE)) {
        const [relative = '', anchor] = target.split('#');
        const path = relative === '' ? file : join(isPage ? dirname(file) : '.', relative);
        const problem = problemWith(join(root, path), anchor);
        if (problem !== undefined) problems.push(`${file}:${index + 1}: ${target}: ${problem}`);
      }
  }
  return problems;
}
