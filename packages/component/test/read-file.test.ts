import { join } from 'node:path';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { readConfigurationFile } from '../src/configuration/index.ts';
import { readKubeconfig, readServerList, readTlsFiles, TokenFile } from '../src/index.ts';

const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, 'utf16le');
const dir = t.testdir({
  'marked.pem': '\uFEFFPEM',
  'utf-16.pem': utf16('PEM'),
  'latin-1.pem': Buffer.from('# Société\nPEM', 'latin1'),
  token: utf16('secret\r\n'),
  servers: utf16('https://a.example:6443\r\n'),
});

await t.test('certificates, tokens and server lists may have a byte-order mark', async (t) => {
  const files = { ca: join(dir, 'marked.pem'), cert: join(dir, 'utf-16.pem') };
  t.same(await readTlsFiles(files), { ca: 'PEM', cert: 'PEM' });
  t.equal(await new TokenFile(join(dir, 'token'), new VirtualClock()).read(), 'secret');
  t.same(await readServerList(join(dir, 'servers')), ['https://a.example:6443']);
});

await t.test("a PEM file's comments may be in another encoding", async (t) => {
  t.match(await readTlsFiles({ ca: join(dir, 'latin-1.pem') }), { ca: /\nPEM$/u });
});

await t.test('an endless file is refused', async (t) => {
  const message = /\/dev\/zero is larger than 4 MiB$/u;
  await t.rejects(readTlsFiles({ ca: '/dev/zero' }), { message });
  await t.rejects(readConfigurationFile('config', '/dev/zero'), { message });
  await t.rejects(readKubeconfig('/dev/zero'), { message });
});
