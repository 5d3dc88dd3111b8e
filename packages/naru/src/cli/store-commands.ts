/** The commands for the store and its backups. */
import { fchmodSync, fstatSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';
import type { BackupRequest } from '../places/backend.ts';
import { command, dataDirFlag, serviceFlag } from './command.ts';
import { atFlag, parseAt, parseRepositoryFlags, sourceFlags } from './repository-flags.ts';

export const leaderCommand = command({
  summary: "Print the name of the store's leader",
  details: `Waits up to 5 s for a leader election, and exits with status 1 if the store still has no leader.`,
  usage: 'naru leader [flags]',
  flags: dataDirFlag,
  run: async ({ backend }) => await (await backend()).leader(),
});

const watchFlags = {
  ...dataDirFlag,
  output: {
    type: 'string',
    values: ['words', 'json'],
    default: 'words',
    description: 'Output format: words (plain text) or json. Each change is one line.',
  },
} as const satisfies FlagTable;

export const watchCommand = command({
  summary: "Watch the store's leader elections, member failures and write availability",
  details: `Prints one line for each change until interrupted. During a failure or an election, the command writes the
Lease kube-system/naru-watch through the API, and reports the longest gap between successful writes.`,
  usage: 'naru watch [flags]',
  flags: watchFlags,
  run: async ({ values, backend }) => await (await backend()).watch({ json: values.output === 'json' }),
});

const memberFlags = {
  ...dataDirFlag,
  timeout: { type: 'duration', default: 120_000, description: 'How long `replace` and `remove` wait for the store.' },
} as const satisfies FlagTable;

export const memberCommand = command({
  summary: 'List, replace or remove store members',
  details: `Subcommands:
  list             Show each member's ID, role, peer URL and state
  replace NAME...  Replace members, such as kv-2, whose data is lost or damaged
  remove NAME...   Remove control-plane machines, by the name of the machine or of its member

A replacement removes the member, adds an empty learner in its place, and promotes the learner when it has
caught up. It requires a quorum, and all other members must be healthy. A removal is refused if the
healthy members that remain would not be a quorum. Both work from any control-plane machine.`,
  usage: 'naru member (list | replace NAME... | remove NAME...) [flags]',
  flags: memberFlags,
  words: [1, Infinity],
  names: (processes, [action]) =>
    action === 'replace' ? processes.filter(({ role }) => role === 'kv').map(({ name }) => name) : [],
  async run({ words: [word, ...names], values, backend, usageError }) {
    const action = (names.length === 0 ? (['list'] as const) : (['replace', 'remove'] as const)).find(
      (each) => each === word,
    );
    if (action === undefined) throw usageError();
    return await (await backend()).member({ action, names: [...new Set(names)], timeoutMs: values.timeout });
  },
});

export const disableAuthFlag = {
  'disable-auth': {
    type: 'boolean',
    default: false,
    description: "Turn off the store's user authentication in the result. kv-raft and etcd hash passwords differently.",
  },
} as const satisfies FlagTable;

export const snapshotFlags = {
  full: {
    type: 'boolean',
    default: false,
    description:
      "Write a tar archive that also has the cluster's keys and options, and so restores on an empty machine.",
  },
  format: {
    type: 'string',
    default: 'native',
    values: ['native', 'etcd'],
    description: "Snapshot format: native, or etcd for etcd's `snapshot restore` (with a bumped revision).",
  },
  ...disableAuthFlag,
} as const satisfies FlagTable;

const backupFlags = {
  ...snapshotFlags,
  volumes: {
    type: 'boolean',
    default: false,
    description: "Write a full backup that also has this machine's volumes of the default StorageClass. Needs GNU tar.",
  },
  rotate: {
    type: 'boolean',
    default: false,
    description: 'Instead of FILE, take the next scheduled backup now: write it, verify it, and prune older ones.',
  },
  list: { type: 'boolean', default: false, description: 'Instead of FILE, list the backups in the repository.' },
  ...sourceFlags,
  ...dataDirFlag,
} as const satisfies FlagTable;

const restoreFlags = {
  ...sourceFlags,
  ...atFlag,
  'lost-nodes': {
    type: 'list',
    description:
      "With --from, the nodes whose volumes come back on this machine; '' for none. (default those whose machines do not answer)",
  },
  'to-kv-raft': {
    type: 'boolean',
    default: false,
    description: 'Migrate a cluster from an external etcd to the built-in store.',
  },
  'replace-keys': {
    type: 'boolean',
    default: false,
    description: 'Replace the keys and options of another cluster in the data directory with those of a full backup.',
  },
  force: {
    type: 'boolean',
    default: false,
    description:
      "Restore even if other control-plane machines still serve the cluster. If this is one of the cluster's machines, they stop. At another address, the copy gets no load balancer pool.",
  },
  ...disableAuthFlag,
  ...serviceFlag,
  ...dataDirFlag,
} as const satisfies FlagTable;

/** A shell creates the file of a redirection with the user's umask. */
function protectOutput({ stdout: { fd }, remark }: CommandContext): void {
  if (fd === undefined || !fstatSync(fd).isFile()) return;
  try {
    fchmodSync(fd, 0o600);
  } catch (error) {
    remark(`warning: other users may be able to read the backup: ${(error as Error).message}`);
  }
}

/** @param name the file, or - for stdout @throws UsageError */
export function parseBackup(
  name: string | undefined,
  values: FlagValues<typeof snapshotFlags>,
  context: CommandContext,
): BackupRequest {
  const { full: isFull, format, 'disable-auth': disableAuth } = values;
  if (disableAuth && format !== 'etcd') throw new UsageError('--disable-auth requires --format etcd');
  if (name === '-' && context.stdout.isTTY === true)
    throw new UsageError(
      'refusing to write a backup to a terminal; redirect stdout to a file (with `docker compose`, also pass -T)',
    );
  if (name === '-') protectOutput(context);
  const file = name === undefined || name === '-' ? undefined : resolve(context.cwd, name);
  // A backup replaces the file, and a link such as /dev/stdout must stay.
  if (file !== undefined && (dirname(file) === '/dev' || statSync(file, { throwIfNoEntry: false })?.isFile() === false))
    throw new UsageError(`${file} is not a regular file; to write the backup to stdout, pass -`);
  return { isFull, file, forEtcd: format === 'etcd' ? { disableAuth } : undefined };
}

export const backupCommand = command({
  summary: 'Save the store, or the whole cluster, to a file',
  details: `The cluster may be running or stopped. With - as FILE, the backup is written to stdout.
It contains all API objects, including Secrets, and with --volumes the contents of volumes. By default, it is a
plain snapshot of the store. Each backup is verified, and the claims whose data it lacks are listed.
While a volume is read, its pods run their backup hooks, or are paused for up to 10 s.
A running cluster also takes backups on a schedule; see --backup-to in \`naru up --help\`.`,
  usage: 'naru backup (FILE | --rotate | --list) [flags]',
  flags: backupFlags,
  words: [0, 1],
  async run({ words: [name], values, context, backend, usageError }) {
    const named = parseRepositoryFlags('from', values, context.cwd);
    const takesBackup = [values.rotate, values.full, values.volumes, values['disable-auth'], values.format === 'etcd'];
    if (values.list && (name !== undefined || takesBackup.includes(true)))
      throw new UsageError('--list cannot be used with FILE, or with the flags for taking a backup');
    if (values.list) return await (await backend()).listBackups(named);
    if (Object.keys(named).length > 0) throw new UsageError('--from and --backup-credentials require --list');
    if (name === undefined && !values.rotate) throw usageError();
    if (values.rotate && (name !== undefined || values.format === 'etcd' || values.volumes))
      throw new UsageError('--rotate cannot be used with FILE, --format or --volumes');
    const { full, volumes: hasVolumes } = values;
    const request = { ...parseBackup(name, { ...values, full: full || hasVolumes }, context), hasVolumes };
    return await (values.rotate ? (await backend()).rotateBackups() : (await backend()).backup(request));
  },
});

export const restoreCommand = command({
  summary: 'Restore a cluster from a backup',
  details: `The cluster must be stopped, on all its control-plane machines.
FILE is a full backup, or a snapshot from \`naru backup\` or from etcd.
With --from, the backup is by default the newest complete one in the repository.
A full backup also restores the keys and options, so the data directory may be empty.
Of the volumes in a backup, those that no longer exist are restored.
The claims that then have no data are listed.
The previous data is kept in the data directory as kv-*.before-restore, with a number after each further restore.`,
  usage: 'naru restore (FILE | --from REPOSITORY) [flags]',
  flags: restoreFlags,
  words: [0, 1],
  async run({ words: [name], values, context, backend, usageError }) {
    const named = {
      ...parseRepositoryFlags('from', values, context.cwd),
      at: parseAt(values.at),
      lostNodes: values['lost-nodes'],
    };
    if ((name === undefined) === (named.repository === undefined)) throw usageError();
    if (name !== undefined && Object.values(named).some((each) => each !== undefined))
      throw new UsageError('--backup-credentials, --at and --lost-nodes require --from');
    const source = name === undefined ? named : resolve(context.cwd, name);
    const { 'to-kv-raft': toKvRaft, 'replace-keys': replacesKeys, 'disable-auth': disableAuth, force } = values;
    return await (
      await backend()
    ).restore({ source, toKvRaft, replacesKeys, disableAuth, force, startsAtBoot: values.service });
  },
});
