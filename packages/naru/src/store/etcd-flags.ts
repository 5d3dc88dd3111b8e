/** The flags with which `naru up` runs a cluster on an existing etcd. */
import { resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import type { EtcdOptions } from '../spec/options.ts';

export const etcdFlags = {
  'etcd-servers': {
    type: 'list',
    description: 'Client URLs of an external etcd to use instead of the built-in store.',
  },
  'etcd-cafile': { type: 'string', description: "CA certificate that signed etcd's server certificates." },
  'etcd-certfile': { type: 'string', description: 'Client certificate for etcd.' },
  'etcd-keyfile': { type: 'string', description: 'Private key of --etcd-certfile.' },
} as const satisfies FlagTable;

function originOf(server: string): string {
  const url = URL.parse(server);
  if (url === null || !/^https?:$/u.test(url.protocol) || url.href !== `${url.origin}/`)
    throw new UsageError(
      `invalid argument ${JSON.stringify(server)} for "--etcd-servers" flag: must be http://HOST:PORT or https://HOST:PORT`,
    );
  return url.origin;
}

/** @returns undefined if none of the flags is given. @throws UsageError */
export function parseEtcdFlags(values: FlagValues<typeof etcdFlags>, cwd: string): EtcdOptions | undefined {
  const [ca, cert, key] = [values['etcd-cafile'], values['etcd-certfile'], values['etcd-keyfile']].map((each) =>
    each === undefined ? undefined : resolve(cwd, each),
  );
  const hasTls = (ca ?? cert ?? key) !== undefined;
  if (values['etcd-servers'] === undefined && !hasTls) return undefined;
  const servers = [...new Set(values['etcd-servers']?.map(originOf))];
  if (servers.length === 0) throw new UsageError('--etcd-servers: at least one URL is required');
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('--etcd-certfile and --etcd-keyfile must be given together');
  if (hasTls && servers.some((each) => each.startsWith('http:')))
    throw new UsageError('--etcd-servers: with TLS files, all URLs must begin with https://');
  return { servers, ca, cert, key };
}
