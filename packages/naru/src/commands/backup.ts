/** `naru backup` and `naru restore`: all that the store of a cluster holds, as a file. */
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
    description: "Disable the store's own authentication: kv-raft and etcd cannot verify each other's passwords.",
  },
} as const satisfies FlagTable;

export const formatFlags = {
  format: {
    type: 'string',
    default: 'native',
    values: ['native', 'etcd'],
    description: "native: the store's own snapshot; etcd: one for etcd's `snapshot restore`, with a bumped revision.",
  },
  ...disableAuthFlag,
} as const satisfies FlagTable;

const backupFlags = { ...formatFlags, ...dataDirFlag } as const;
const restoreFlags = {
  'to-kv-raft': { type: 'boolean', default: false, description: 'Move a cluster that runs on etcd to its own store.' },
  ...disableAuthFlag,
  ...dataDirFlag,
} as const satisfies FlagTable;

/** @returns undefined for the native format. @throws UsageError */
export function parseFormat(values: FlagValues<typeof formatFlags>): { readonly disableAuth: boolean } | undefined {
  if (values.format === 'etcd') return { disableAuth: values['disable-auth'] };
  if (values['disable-auth']) throw new UsageError('--disable-auth needs --format etcd');
  return undefined;
}

/** @throws UsageError */
export function refuseTerminal({ stdout }: CommandContext): void {
  if (stdout.isTTY === true)
    throw new UsageError('a backup is binary: redirect stdout to a file, and give `docker compose` the flag -T');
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
  summary: "write a snapshot of the store's data to a file (- is stdout), from a running or stopped cluster",
  usage: 'naru backup FILE|- [--format etcd] [--data-dir D]',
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
  summary: "replace the store's data in a stopped cluster by a backup, or by a snapshot of etcd",
  usage: 'naru restore FILE [--to-kv-raft] [--data-dir D]',
  flags: restoreFlags,
  async run(context) {
    const { name, values } = parseFileAndFlags(restoreFlags, context.argv, this.usage);
    const dataDir = resolve(context.cwd, values['data-dir']);
    const file = resolve(context.cwd, name);
    await refuseCompose(dataDir, 'run `docker compose down`, then `docker compose run --rm -T restore < FILE`');
    const { options } = await findCluster(dataDir);
    if (!existsSync(file)) throw new UsageError(`there is no ${file}`);
    if (options.etcd !== undefined && !values['to-kv-raft'])
      throw new RefusedError(
        "this cluster runs on etcd, which naru does not manage: restore it with etcd's `snapshot restore`, or pass --to-kv-raft to move the cluster to its own store",
      );
    if (await new ControlClient(dataDir).isRunning()) throw new RefusedError('the cluster runs: `naru down` stops it');
    const topology = describeCluster({ ...options, etcd: undefined });
    const finish = async (): Promise<void> => {
      if (options.etcd !== undefined) await useOwnStore(dataDir);
    };
    const flags = [`--disable-auth=${values['disable-auth']}`];
    const recordClaim = await claimDataDir(dataDir, 'cluster');
    await recordClaim();
    await restoreMembers({ file, topology, pathsOf, flags, finish }, context);
    context.print(`restored; what was there is in ${join(dataDir, `kv-*.${KEPT}`)}. \`naru up\` starts the cluster.`);
    if (options.etcd !== undefined) context.print('The cluster no longer uses etcd, whose data is unchanged.');
    return 0;
  },
};
