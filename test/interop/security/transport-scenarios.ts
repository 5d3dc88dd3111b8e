/** HTTP/2, TLS settings and client certificates. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import type { Header } from '@naru/component/http2';
import { RawHttp2Client, type RawHttp2Response } from '@naru/testkit';
import { SELF_REVIEW, type Context, type Results, type Scenario } from './scenario.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const admin: Header = ['authorization', 'Bearer secret'];
const json: Header = ['content-type', 'application/json'];

function open({ server }: Context, options: ConnectionOptions): TLSSocket {
  return connect({ host: '127.0.0.1', port: Number(new URL(server.url).port), rejectUnauthorized: false, ...options });
}

async function openHttp2(context: Context, options: ConnectionOptions = {}): Promise<RawHttp2Client> {
  const socket = open(context, { ALPNProtocols: ['h2'], ...options });
  await once(socket, 'secureConnect');
  return new RawHttp2Client(socket);
}

const head = (method: string, path: string, ...fields: Header[]): Header[] => [
  [':method', method],
  [':scheme', 'https'],
  [':authority', 'api'],
  [':path', path],
  ...fields,
];
const summary = ({ statuses, failure }: RawHttp2Response): string => failure ?? statuses.join(' ');
const userOf = (response: RawHttp2Response): unknown =>
  response.statuses[0] === 201 ? (JSON.parse(response.body) as { status: unknown }).status : summary(response);

async function fieldCases(context: Context): Promise<Results> {
  using client = await openHttp2(context);
  const results: Results = {};
  const impersonations: Record<string, Header[]> = {
    'a trailing space': [['impersonate-user', 'alice ']],
    'a leading tab': [['impersonate-user', '\talice']],
    'a group with spaces': [
      ['impersonate-user', 'alice'],
      ['impersonate-group', ' a '],
    ],
    'a control character': [['impersonate-user', 'alice\u0001']],
    'an uppercase name': [['Impersonate-User', 'alice']],
    'a space in the name': [['impersonate-user ', 'alice']],
    'a connection header': [
      ['impersonate-user', 'alice'],
      ['connection', 'impersonate-user'],
    ],
    'another TE': [
      ['impersonate-user', 'alice'],
      ['te', 'gzip'],
    ],
  };
  for (const [name, fields] of Object.entries(impersonations)) {
    // Go also closes the connection if a malformed request has a body.
    using own = await openHttp2(context);
    const response = await own.request(head('POST', SELF_REVIEW, admin, json, ...fields), '{}').ended;
    results[`impersonation with ${name}`] = response.statuses.length === 0 ? 'no response' : userOf(response);
  }
  const large: Record<string, Header[]> = {
    'ten headers of 40 KB': head(
      'GET',
      MAPS,
      admin,
      ...Array.from({ length: 10 }, (_, i): Header => [`x-${i}`, 'a'.repeat(40_000)]),
    ),
    'a selector of 120 KB': head('GET', `${MAPS}?labelSelector=a+in+(${'b,'.repeat(60_000)}c)`, admin),
    'a header of 120 KB': head('GET', MAPS, admin, ['x-a', 'a'.repeat(120_000)]),
  };
  for (const [name, fields] of Object.entries(large)) results[name] = summary(await client.request(fields).ended);
  const joe: Header = ['authorization', 'Bearer joe'];
  const waiting = client.request(head('POST', MAPS, joe, json, ['expect', '100-continue']), null);
  results['100-continue without the right'] = summary(await waiting.ended);
  const unknown = Object.fromEntries(
    Array.from({ length: 300 }, (_, i) => [`f${String(i).padStart(3, '0')}${'x'.repeat(i % 2 === 0 ? 20 : 0)}`, 1]),
  );
  for (const [name, fields] of Object.entries({ many: unknown, long: { ['y'.repeat(5000)]: 1, z: 1 } })) {
    const body = JSON.stringify({ metadata: { name: 'w' }, ...fields });
    const { headers } = await client.request(head('POST', `${MAPS}?dryRun=All`, admin, json), body).ended;
    results[`${name} warnings`] = headers
      .filter(([field]) => field === 'warning')
      .map(([, value]) => value.length)
      .join();
  }
  return results;
}

async function connectionCases(context: Context): Promise<Results> {
  using full = await openHttp2(context);
  const watch = async (): Promise<{ cancel(): void }> => {
    const stream = full.request(head('GET', `${MAPS}?watch=1`, admin));
    await stream.started;
    return stream;
  };
  await Promise.all(Array.from({ length: 99 }, watch));
  const atLimit = new Set<string>();
  for (let i = 0; i < 20; i++) {
    (await watch()).cancel();
    atLimit.add(summary(await full.request(head('GET', '/version', admin)).ended));
  }
  const [cert = '', key] = await Promise.all(
    ['crt', 'key'].map(async (each) => await readFile(join(context.server.dir, `client.${each}`), 'utf8')),
  );
  using certified = await openHttp2(context, { cert, key });
  const digest = new X509Certificate(cert).fingerprint256.replaceAll(':', '').toLowerCase();
  const user = JSON.stringify(userOf(await certified.request(head('POST', SELF_REVIEW, json), '{}').ended));
  return {
    'a request after a canceled watch, at the stream limit': [...atLimit],
    'a client certificate': JSON.parse(user.replace(digest, 'DIGEST')),
  };
}

async function handshakes(context: Context): Promise<Results> {
  const results: Results = {};
  const ciphers = [
    'ECDHE-ECDSA-AES128-GCM-SHA256',
    'ECDHE-ECDSA-AES256-GCM-SHA384',
    'ECDHE-ECDSA-CHACHA20-POLY1305',
    'ECDHE-ECDSA-AES128-SHA',
    'ECDHE-ECDSA-AES256-SHA384',
  ];
  for (const name of [...ciphers, 'TLSv1.3']) {
    const socket = open(context, name === 'TLSv1.3' ? { minVersion: name } : { maxVersion: 'TLSv1.2', ciphers: name });
    results[name] = await once(socket, 'secureConnect').then(
      () => 'accepted',
      () => 'refused',
    );
    socket.destroy();
  }
  return results;
}

export const transportScenarios: readonly Scenario[] = [
  {
    name: 'HTTP/2 and the default TLS settings',
    flags: [],
    run: async (context) => ({
      ...(await fieldCases(context)),
      ...(await connectionCases(context)),
      ...(await handshakes(context)),
    }),
  },
  { name: 'TLS 1.3 only', flags: ['--tls-min-version=VersionTLS13'], run: handshakes },
  {
    name: 'chosen cipher suites',
    flags: [
      '--tls-cipher-suites=TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_3DES_EDE_CBC_SHA',
    ],
    run: handshakes,
  },
  { name: 'an unknown cipher suite', flags: ['--tls-cipher-suites=AES256-SHA'] },
  { name: 'an empty CA bundle', flags: ['--requestheader-client-ca-file={{dir}}/empty'], files: { empty: '' } },
  {
    name: 'anonymous requests with AlwaysAllow',
    flags: ['--authorization-mode=AlwaysAllow', '--anonymous-auth=true'],
    run: async ({ ask }) => ({ secrets: (await ask('GET', '/api/v1/secrets', { token: '' })).status }),
  },
];
