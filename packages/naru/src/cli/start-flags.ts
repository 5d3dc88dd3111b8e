/** The flags of `naru up` and `naru join` that several options share, or that need more than their type to be checked. */
import { resolve } from 'node:path';
import { invalidArgument, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { DEFAULT_CNI_CONF_DIR, type HostRuntimeRequest } from '../nodes/host/runtime-checks.ts';
import type { StartRequest } from '../places/backend.ts';
import type { BackupOptions, EtcdOptions } from '../spec/options.ts';
import { givenRegistryFlag, type registryFlags } from './registry-flags.ts';
import { credentialsFlag, parseRepositoryFlags } from './repository-flags.ts';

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
    throw invalidArgument('etcd-servers', server, 'must be http://HOST:PORT or https://HOST:PORT');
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

/** File names have a resolution of one second. */
const INTERVAL_MS_MIN = 1000;

export const scheduleFlags = {
  'backup-interval': {
    type: 'duration',
    min: 0,
    description: 'Time between scheduled backups; 0 turns them off. (default 12h)',
  },
  'backup-retention': { type: 'integer', min: 1, description: 'Number of scheduled backups to keep. (default 5)' },
  'backup-dir': {
    type: 'string',
    description: 'Existing directory for the scheduled backups. (default DATA-DIR/backups)',
  },
  'backup-to': {
    type: 'string',
    description:
      'restic repository that also gets the scheduled backups, with the volumes of all machines: s3:HOST/BUCKET, sftp:USER@HOST:PATH, a directory, and others. It is created if necessary.',
  },
  ...credentialsFlag,
} as const satisfies FlagTable;

/** @returns only the options that were given. @throws UsageError */
export function parseScheduleFlags(values: FlagValues<typeof scheduleFlags>, cwd: string): BackupOptions {
  const { 'backup-interval': intervalMs, 'backup-retention': retention, 'backup-dir': dir } = values;
  if (intervalMs !== undefined && intervalMs !== 0 && intervalMs < INTERVAL_MS_MIN)
    throw new UsageError('--backup-interval must be 0 or at least 1s; add a unit, as in 12h');
  return {
    ...(intervalMs === undefined ? {} : { intervalMs: Math.round(intervalMs) }),
    ...(retention === undefined ? {} : { retention }),
    ...(dir === undefined ? {} : { dir: dir === '' ? undefined : resolve(cwd, dir) }),
    ...parseRepositoryFlags('backup-to', values, cwd),
  };
}

export const hostRuntimeFlags = {
  'container-runtime-endpoint': {
    type: 'string',
    description:
      'CRI socket of a containerd, CRI-O or cri-dockerd that this host already runs, as unix:///PATH. The host itself becomes the node.',
  },
  'cni-conf-dir': {
    type: 'string',
    description: `Directory from which that runtime reads its CNI configuration. (default the one that containerd reports, or ${DEFAULT_CNI_CONF_DIR})`,
  },
} as const satisfies FlagTable;

export function parseHostRuntimeFlags(
  values: FlagValues<typeof hostRuntimeFlags & typeof registryFlags>,
  cwd: string,
): HostRuntimeRequest {
  const { 'container-runtime-endpoint': endpoint, 'cni-conf-dir': dir } = values;
  return { endpoint, cniConfDir: dir ? resolve(cwd, dir) : undefined, registryFlag: givenRegistryFlag(values) };
}

export const adoptFlag = {
  adopt: {
    type: 'boolean',
    default: false,
    description:
      'Take over the processes that an exited supervisor has left running, instead of restarting them. A failed start then leaves them running.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
export function parseStartFlags({
  detach,
  adopt,
  timeout,
}: {
  readonly detach: boolean;
  readonly adopt: boolean;
  readonly timeout: number;
}): StartRequest {
  if (adopt && detach) throw new UsageError('--adopt cannot be used with --detach; run `naru upgrade` instead');
  return { detach, adopt, timeoutMs: timeout };
}
