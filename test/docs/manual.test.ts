// The manual agrees with itself and with the product. `npm run check` checks its links, and test/e2e runs its commands.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { linesOf, stepsOf } from '../e2e/manual.ts';

const root = join(import.meta.dirname, '..', '..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');

await t.test('both READMEs show the same commands and output', async (t) => {
  const examples = async (readme: string): Promise<unknown> =>
    (await stepsOf(readme)).map(linesOf).concat(read(readme).match(/^```text\n[^`]*/gmu) ?? []);
  t.strictSame(await examples('README.ko.md'), await examples('README.md'));
});

await t.test('the messages on the troubleshooting page are in the source', async (t) => {
  const source = globSync('packages/*/src/**/*.ts', { cwd: root }).map(read).join('\n');
  const messages = read('docs/guides/troubleshooting.md').match(/(?<=\*\*`)[^`]+(?=`\*\*)/gu) ?? [];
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
