import t from '@naru/testkit/tap';
import { checkLinks } from '../links.ts';

const guide = [
  '# Guide',
  '## `naru up`: ports & limits',
  '## 둘러보기',
  '## Notes',
  '## Notes',
  '```sh',
  '# not a heading [x](nowhere.md)',
  '```',
].join('\n');

await t.test('links to files, directories, headings and URLs are accepted', async (t) => {
  const readme = [
    '# naru',
    '[a](docs/guide.md#naru-up-ports--limits) [b](docs/guide.md#둘러보기) [c](docs/guide.md#notes-1)',
    '[d](docs) [e](#naru) [f](https://example.invalid/missing.md)',
  ].join('\n');
  const docs = { 'guide.md': guide, 'other.md': '[g](../README.md#naru) [h](guide.md)' };
  t.strictSame(checkLinks(t.testdir({ 'README.md': readme, docs })), []);
});

await t.test('a missing file or heading is reported with its line, also in a source file', async (t) => {
  const root = t.testdir({
    'README.md':
      '```\ncode\n```\n[a](docs/gone.md) [b](docs/guide.md#not-a-heading)\n[c](#guide) [d](docs/guide.md#notes-2)',
    docs: { 'guide.md': guide },
    packages: { cli: { src: { 'main.ts': "throw new Error('see docs/guide.md#notes and docs/errors.md');" } } },
  });
  t.strictSame(checkLinks(root), [
    'README.md:4: docs/gone.md: no such file',
    'README.md:4: docs/guide.md#not-a-heading: no such heading',
    'README.md:5: #guide: no such heading',
    'README.md:5: docs/guide.md#notes-2: no such heading',
    'packages/cli/src/main.ts:1: docs/errors.md: no such file',
  ]);
});
