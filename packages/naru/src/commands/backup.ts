/** `naru backup` and `naru restore`: save the cluster's store to a snapshot file, and restore it from one. */
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { useOwnStore } from '../cluster-file.ts';
import { claimDataDir } from '../data-dir.ts';
import { RefusedError } from '../errors.ts';
import { findCluster, findComposeCluster, refuseCompose } from '../find-cluster.ts';
import { KEPT, restoreMembers, type MemberPaths } from '../store/restore-members.ts';
import { takeBackup } from '../store/take-backup.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { describeCluster, flagValue, type ProcessSpec } from '../topology.ts';
import { dataDirFlag, splitArguments, type Command, type CommandContext } from './command.ts';

export const disableAuthFlag = {
  'disable-auth': {
    type: 'boolean',
    default: false,
    description: "Turn off the store's user authentication in the result. kv-raft and etcd hash passwords differently.",
  },
} as const satisfies FlagTable;

export const formatFlags = {
  format: {
    type: 'string',
    default: 'native',
    values: ['native', 'etcd'],
    description: "Snapshot format: native, or etcd for etcd's `snapshot restore` (with a bumped revision).",
  },
  ...disableAuthFlag,
} as const satisfies FlagTable;

const backupFlags = { ...formatFlags, ...dataDirFlag } as const;
const restoreFlags = {
  'to-kv-raft': {
    type: 'boolean',
    default: false,
    description: 'Migrate a cluster from an external etcd to the built-in store.',
  },
  ...disableAuthFlag,
  ...dataDirFlag,
} as const satisfies FlagTable;

/**
 * @returns the options for the etcd format, or undefined for the native format
 * @throws UsageError for --disable-auth without --format etcd
 */
export function parseFormat(values: FlagValues<typeof formatFlags>): { readonly disableAuth: boolean } | undefined {
  if (values.format === 'etcd') return { disableAuth: values['disable-auth'] };
  if (values['disable-auth']) throw new UsageError('--disable-auth requires --format etcd');
  return undefined;
}

/** @throws UsageError if stdout is a terminal */
export function refuseTerminal({ stdout }: CommandContext): void {
  if (stdout.isTTY === true)
    throw new UsageError(
      'refusing to write a backup to a terminal; redirect stdout to a file (with `docker compose`, also pass -T)',
    );
}

/** Parses `FILE FLAG…`, or `FLAG… FILE`. @throws UsageError */
function parseFileAndFlags<const T extends FlagTable>(
  table: T,
  argv: readonly string[],
  usage: string,
): { readonly name: string; readonly values: FlagValues<T> } {
  const words: string[] = [];
  const flags: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    const argument = argv[i] ?? '';
    if (splitArguments([argument]).words.length > 0) words.push(argument);
    else {
      const type = table[argument.replace(/^--?/u, '')]?.type;
      flags.push(argument, ...(type === undefined || type === 'boolean' ? [] : argv.slice(++i, i + 1)));
    }
  }
  const values = parseFlags(table, flags);
  const [name] = words;
  if (name === undefined || words.length > 1) throw new UsageError(`usage: ${usage}`);
  return { name, values };
}

const dataDirOf = ({ args }: ProcessSpec): string => flagValue(args, 'data-dir') ?? '';

export const backupCommand: Command = {
  summary: 'Save a snapshot of the store to a file',
  details: `The cluster may be running or stopped. With - as FILE, the snapshot is written to stdout.
It contains all API objects, including Secrets, but not the CA keys or the contents of volumes.`,
  usage: 'naru backup FILE [flags]',
  flags: backupFlags,
  async run(context) {
    const { name, values } = parseFileAndFlags(backupFlags, context.argv, this.usage);
    const forEtcd = parseFormat(values);
    const dataDir = resolve(context.cwd, values['data-dir']);
    const topology = await findCluster(dataDir);
    const file = name === '-' ? undefined : resolve(context.cwd, name);
    if (file === undefined) refuseTerminal(context);
    const stopped =
      (await findComposeCluster(dataDir)) !== undefined
        ? { advice: 'run `docker compose run --rm -T backup > FILE`' }
        : topology.etcd !== undefined
          ? { advice: 'etcd must be running for a backup' }
          : { dataDirs: topology.processes.filter(({ role }) => role === 'kv').map(dataDirOf) };
    await takeBackup({ topology, file, stopped, forEtcd }, context);
    if (file !== undefined) context.print(`${file}: ${((await stat(file)).size / 2 ** 20).toFixed(1)} MiB`);
    return 0;
  },
};

function pathsOf(member: ProcessSpec): MemberPaths {
  const current = dataDirOf(member);
  return { current, staging: `${current}.restoring`, staged: `${current}.restoring` };
}

export const restoreCommand: Command = {
  summary: 'Restore the store from a snapshot',
  details: `The cluster must be stopped. FILE is a snapshot from \`naru backup\` or from etcd.
The previous data is kept in the data directory as kv-*.before-restore.`,
  usage: 'naru restore FILE [flags]',
  flags: restoreFlags,
  async run(context) {
    const { name, values } = parseFileAndFlags(restoreFlags, context.argv, this.usage);
    const dataDir = resolve(context.cwd, values['data-dir']);
    const file = resolve(context.cwd, name);
    await refuseCompose(dataDir, 'run `docker compose down`, then `docker compose run --rm -T restore < FILE`');
    const { options } = await findCluster(dataDir);
    if (!existsSync(file)) throw new UsageError(`backup file ${file} does not exist`);
    if (options.etcd !== undefined && !values['to-kv-raft'])
      throw new RefusedError(
        "this cluster uses an external etcd; restore it with etcd's `snapshot restore`, or pass --to-kv-raft to migrate to the built-in store",
      );
    if (await new ControlClient(dataDir).isRunning())
      throw new RefusedError('the cluster is running; stop it with `naru down` first');
    const topology = describeCluster({ ...options, etcd: undefined });
    const finish = async (): Promise<void> => {
      if (options.etcd !== undefined) await useOwnStore(dataDir);
    };
    const flags = [`--disable-auth=${values['disable-auth']}`];
    const recordClaim = await claimDataDir(dataDir, 'cluster');
    await recordClaim();
    await restoreMembers({ file, topology, pathsOf, flags, finish }, context);
    context.print(
      `restored; the previous data is in ${join(dataDir, `kv-*.${KEPT}`)}. Start the cluster with \`naru up\`.`,
    );
    if (options.etcd !== undefined)
      context.print('The cluster now uses the built-in store. The data in etcd was not changed.');
    return 0;
  },
};
