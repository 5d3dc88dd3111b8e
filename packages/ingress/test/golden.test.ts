// golden/ has the configurations of nginx and HAProxy for one plan. UPDATE_GOLDEN=1 writes them again; review the diff.
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import type { Settings } from '../src/native/dialect.ts';
import { haproxy } from '../src/native/haproxy.ts';
import { nginx } from '../src/native/nginx.ts';
import type { NativeHost, NativeSite, Upstream } from '../src/native/plan.ts';

const upstream = (name: string, ...addresses: readonly string[]): Upstream => ({
  name,
  servers: addresses.map((address) => ({ address, source: '10.244.0.1' })),
  protocol: 'http',
  bodyBytesMax: 0,
  connectTimeoutMs: 5000,
  readTimeoutMs: 60_000,
  sendTimeoutMs: 60_000,
});

const root = { path: '/', isExact: false, upstream: upstream('web', '10.244.1.2:8080', '10.244.2.2:8080') };
const shop: NativeHost = {
  name: 'shop.example',
  certificate: { file: 'shop.pem', pem: '' },
  paths: [{ path: '/status', isExact: true, upstream: upstream('scaled-to-zero') }, root],
};
const others: NativeHost = { name: '', certificate: undefined, paths: [] };
const sites: readonly NativeSite[] = [
  {
    name: 'http',
    isEncrypted: false,
    addresses: [{ host: '::', port: 80 }],
    hosts: [
      { ...others, name: 'admin.example', reason: 'access rules' },
      { ...others, name: '*.example', paths: [root] },
      others,
    ],
  },
  {
    name: 'gateway',
    isEncrypted: true,
    publicPort: 443,
    addresses: [{ host: '10.244.0.1', port: 40_000 }],
    hosts: [shop, others],
  },
];
const settings: Settings = {
  servesPlainHttp2: true,
  hidesAborts: false,
  backups: ['127.0.0.1:40001', '[::1]:40002'],
  workers: 2,
  account: { user: 'nobody', group: 'nogroup' },
  defaultCertificate: { file: 'default.pem', pem: '' },
  maxConnections: 16_384,
  reusePort: false,
  trustedProxies: ['192.0.2.0/24', '2001:db8::/32'],
  accessLog: true,
};

for (const [name, dialect] of Object.entries({ nginx, haproxy }))
  await t.test(`the configuration of ${name} equals its golden files`, async (t) => {
    const dir = join(import.meta.dirname, 'golden', name);
    const files = Object.entries(dialect.render(sites, settings));
    if (process.env['UPDATE_GOLDEN'] === '1') {
      await rm(dir, { recursive: true, force: true });
      await mkdir(dir, { recursive: true });
      for (const [file, text] of files) await writeFile(join(dir, file), text);
    }
    t.strictSame(files.map(([file]) => file).sort(), (await readdir(dir)).sort());
    for (const [file, text] of files) t.equal(text, await readFile(join(dir, file), 'utf8'), file);
  });
