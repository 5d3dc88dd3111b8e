import { readFile } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { cliDoc, cliDocPath } from '../../scripts/flags-doc.ts';

await t.test('docs/reference/cli.md matches the --help of every naru command', async (t) => {
  const page = await cliDoc();
  t.equal(await readFile(cliDocPath, 'utf8'), page, 'to update it: npm run docs');
  t.match(page, /^## naru up$[^]*^## naru pki$/mu, 'the commands were found in naru --help');
});
