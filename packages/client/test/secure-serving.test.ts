import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { parseFlags, silentLogger, systemEnvironment } from '@naru/component';
import { TestAuthority } from '@naru/testkit';
import { healthServingOf, secureServingFlags, serveSecurely } from '../src/index.ts';

const stop = new AbortController();
t.teardown(() => stop.abort());
const environment = systemEnvironment(silentLogger(), stop.signal);
const defaultAddress = '127.0.0.1:10259';

async function servingOf(...argv: readonly string[]): ReturnType<typeof healthServingOf> {
  const table = {
    ...secureServingFlags,
    'healthz-bind-address': { type: 'string', default: defaultAddress, description: '' },
  } as const;
  return await healthServingOf(parseFlags(table, argv), { name: 'test', defaultAddress }, environment);
}

await t.test('a flag of the HTTPS port replaces the default plain HTTP port', async (t) => {
  const ports = async (...argv: readonly string[]): Promise<unknown> => {
    const { healthz, secureServing } = await servingOf(...argv);
    return [healthz?.port, secureServing?.port];
  };
  t.strictSame(await ports(), [10_259, undefined]);
  t.strictSame(await ports('--bind-address=127.0.0.1'), [undefined, 10_259]);
  t.strictSame(await ports('--secure-port=2', '--healthz-bind-address=:1'), [1, 2]);
  t.strictSame(await ports('--secure-port=0'), [undefined, undefined]);
});

await t.test('an invalid flag is refused by name', async (t) => {
  const dir = t.testdir({ empty: '' });
  for (const [flag, value] of Object.entries({
    'bind-address': 'localhost',
    'tls-cert-file': join(dir, 'empty'),
    'client-ca-file': join(dir, 'empty'),
    'authentication-kubeconfig': join(dir, 'absent'),
    'authorization-always-allow-paths': '/a*b',
  }))
    await t.rejects(servingOf(`--${flag}=${value}`), { name: 'UsageError', message: new RegExp(`--${flag}`, 'u') });
});

await t.test('without an API server, only system:masters may read more than the allowed paths', async (t) => {
  const authority = await TestAuthority.create('clients');
  const dir = t.testdir({ 'ca.crt': authority.cert });
  const flags = [
    `--cert-dir=${dir}`,
    `--client-ca-file=${dir}/ca.crt`,
    '--authorization-always-allow-paths=/live*,health,readyz',
  ];
  const { secureServing } = await servingOf(...flags);
  if (secureServing === undefined) throw new Error('no HTTPS port');
  const ca = await readFile(join(dir, 'test.crt'), 'utf8');
  t.equal((await servingOf(...flags)).secureServing?.tls.current.cert, ca, 'the certificate is kept');
  await using server = await serveSecurely({ ...secureServing, host: '127.0.0.1', port: 0 }, environment);
  const get = async (path: string, group?: string): Promise<number> => {
    const pair = group === undefined ? {} : await authority.issue({ subject: [{ O: [group] }, { CN: ['user'] }] });
    const dispatcher = new Agent({ connect: { ca, ...pair } });
    const { statusCode, body } = await request(`https://127.0.0.1:${server.port}${path}`, { dispatcher });
    await body.dump();
    await dispatcher.close();
    return statusCode;
  };
  t.same([await get('/livez'), await get('/healthz'), await get('/metrics')], [200, 403, 403]);
  t.same([await get('/readyz'), await get('/readyz/ping'), await get('/metrics/livez')], [200, 403, 403]);
  t.same([await get('/metrics', 'users'), await get('/metrics', 'system:masters')], [403, 200]);
});
