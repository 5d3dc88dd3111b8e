/** Reads the commands and the expected output from the pages of the manual. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..', '..');

/** An `sh` block, and the `text` block that directly follows it. */
export interface Step {
  readonly script: string;
  /** Empty if the page shows none. */
  readonly output: string;
}

/** A page, by its path from the repository's root; with a heading, only that section. */
async function read(page: string, heading?: string): Promise<string> {
  const text = await readFile(join(root, page), 'utf8');
  if (heading === undefined) return text;
  const section = text.split(/^## /mu).find((each) => each.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
  return section;
}

/** @throws Error if there is no `sh` block */
export async function stepsOf(page: string, heading?: string): Promise<readonly [Step, ...Step[]]> {
  const blocks = (await read(page, heading)).matchAll(/^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?/gmsu);
  const [first, ...others] = Array.from(blocks, ([, script = '', output = '']) => ({ script, output }));
  if (first === undefined) throw new Error(`${page} has no commands in "${heading ?? 'any section'}"`);
  return [first, ...others];
}

/** The lines of a script, without their comments. */
export function linesOf({ script }: Step): readonly string[] {
  return script
    .split('\n')
    .map((line) => line.replace(/(?:^|\s+)#.*$/u, ''))
    .filter((line) => line !== '');
}

/** The commands of a section's first `sh` block, one per line. */
export async function commandsOf(page: string, heading: string): Promise<readonly string[]> {
  const [first] = await stepsOf(page, heading);
  return linesOf(first);
}

/** The first `text` block of a section. */
export async function textOf(page: string, heading: string): Promise<string> {
  const [, text] = /^```text\n(.*?)^```/msu.exec(await read(page, heading)) ?? [];
  if (text === undefined) throw new Error(`${page} has no output in "${heading}"`);
  return text;
}

/** A page's block in this language, counted from 0. */
export async function codeOf(page: string, language: string, index = 0): Promise<string> {
  const blocks = (await read(page)).matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gmsu'));
  const [, code] = [...blocks][index] ?? [];
  if (code === undefined) throw new Error(`${page} has no ${language} block`);
  return code;
}

/** Replaces the parts of an output that differ between runs: generated names and addresses, the choice of node or member, terms and times. */
export function normalizeOutput(output: string): string {
  return output
    .replaceAll(/(?<=\b(?:fleet|web))(?:-[a-z\d]{5,10})+\b/gu, '-SUFFIX')
    .replaceAll(/(?<=Running node-|\bkv-|\bterm )\d+/gu, 'N')
    .replaceAll(/(?<=external address: )[\d.]+/gu, 'ADDRESS')
    .replaceAll(/\d\d:\d\d:\d\d/gu, 'TIME')
    .replaceAll(/, longest gap [\d.]+ s/gu, '')
    .trim();
}
