// The tests of the etcd client and of the API server's storage, on etcd instead of kv-raft: both stores must behave the same.
import { join } from 'node:path';
import t from '@naru/testkit/tap';

const packages = join(import.meta.dirname, '..', '..', 'packages');
const files = [
  'etcd-client/test/client',
  ...[
    'object-store',
    'api',
    'server',
    'encryption',
    'stale-cache',
    'unreadable-objects',
    'large-objects',
    'system/request-limit',
    'system/store-reconnect',
  ].map((name) => `apiserver/test/${name}`),
];
const env = { ...process.env, NARU_TEST_STORE: 'etcd' };

for (const file of files) await t.spawn(process.execPath, [join(packages, `${file}.test.ts`)], { env }, file);
