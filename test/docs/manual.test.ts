// The manual agrees with itself and with the product. `npm run check` checks its links, and test/e2e runs its commands.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';

const root = join(import.meta.dirname, '..', '..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');

const pages = globSync('{*,guides/*,reference/*}.md', { cwd: join(root, 'docs') }).toSorted();
const linksOf = (file: string): readonly string[] => read(file).match(/(?<=\]\()[^)]+/gu) ?? [];

await t.test('the index links to every page', async (t) => {
  const linked = new Set(['README.md', ...linksOf('docs/README.md')]);
  t.strictSame(
    pages.filter((page) => !linked.has(page)),
    [],
  );
});

await t.test('both READMEs have the same sections, links, code and output', async (t) => {
  const outlineOf = (readme: string): unknown => ({
    sections: read(readme).match(/^#+ /gmu),
    // Links to a README's own headings are translated with them.
    links: linksOf(readme).filter((each) => !/^(?:README|#)/u.test(each)),
    blocks: read(readme)
      .match(/^```\w+\n.*?^```/gmsu)
      ?.map((block) => block.replaceAll(/ +# .*/gu, '')),
  });
  t.strictSame(outlineOf('README.ko.md'), outlineOf('README.md'));
});

await t.test('no JavaScript example has a `using` declaration, which Node 22 cannot parse', async (t) => {
  const files = ['README.md', ...pages.map((page) => `docs/${page}`)];
  const examples = files.flatMap((file) => read(file).match(/^```js\n.*?^```/gmsu) ?? []);
  t.ok(examples.length > 0);
  t.strictSame(
    examples.filter((code) => /\busing \w+ =/u.test(code)),
    [],
  );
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
