import { linesOf, stepsOf } from '../e2e/manual.ts';

const DATA_DIR = ' --data-dir /var/lib/naru';
const PAGE = 'docs/guides/machines.md';

/**
 * The arguments, without the data directory, of the first `naru` command of a page that begins with `start`.
 *
 * @param values replaces the page's placeholders and example values
 * @throws Error if the page has no such command, or the command lacks one of the placeholders
 */
export async function documented(
  start: string,
  values: Readonly<Record<string, string>> = {},
  page = PAGE,
): Promise<readonly string[]> {
  const lines = (await stepsOf(page)).flatMap(linesOf).map((line) => line.replace(/^sudo /u, ''));
  const line = lines.find((each) => each.startsWith(`naru ${start}`));
  if (line === undefined) throw new Error(`${page} has no command "naru ${start}"`);
  let command = line.replace(DATA_DIR, '');
  for (const [placeholder, value] of Object.entries(values)) {
    if (!command.includes(placeholder)) throw new Error(`${page}: "${line}" has no ${placeholder}`);
    command = command.replaceAll(placeholder, value);
  }
  return command.split(/ +/u).slice(1);
}
