// The manual agrees with itself and with the product. `npm run check` checks its links, and test/e2e runs its commands.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { linesOf, stepsOf } from '../e2e/manual.ts';

const root = join(import.meta.dirname, '..', '..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const pages = globSync('docs/*.md', { cwd: root }).toSorted();

await t.test('both READMEs list every page, and show the same commands and output', async (t) => {
  for (const readme of ['README.md', 'README.ko.md'])
    t.strictSame(
      read(readme)
        .match(/(?<=^\| \[.*\]\()docs\/[^)]+/gmu)
        ?.toSorted(),
      pages,
      readme,
    );
  const examples = async (readme: string): Promise<unknown> =>
    (await stepsOf(readme)).map(linesOf).concat(read(readme).match(/^```text\n[^`]*/gmu) ?? []);
  t.strictSame(await examples('README.ko.md'), await examples('README.md'));
});

await t.test('a standard term is in a heading of the page on its topic', async (t) => {
  for (const [term, page] of [
    ['CA', 'security'],
    ['quorum', 'store'],
    ['leader election', 'store'],
    ['privileged', 'runtimes'],
    ['pull secret', 'images'],
    ['StorageClass', 'storage'],
    ['NetworkPolicy', 'networking'],
    ['restore', 'backup'],
    ['upgrade', 'operations'],
  ])
    t.match(read(`docs/${page}.md`), new RegExp(String.raw`^##+ .*\b${term}s?\b`, 'imu'), `${term}: ${page}`);
});

await t.test('the messages on the troubleshooting page are in the source', async (t) => {
  const source = globSync('packages/*/src/**/*.ts', { cwd: root }).map(read).join('\n');
  const messages = read('docs/troubleshooting.md').match(/(?<=\*\*`)[^`]+(?=`\*\*)/gu) ?? [];
  t.ok(messages.length > 0);
  for (const message of messages) {
    // Upper-case words, numbers and ellipses stand for variable parts.
    const parts = message.split(/\b(?:[A-Z]{3,}|\d+)\b|…/u);
    t.strictSame(
      parts.filter((part) => !source.includes(part)),
      [],
      message,
    );
  }
});
