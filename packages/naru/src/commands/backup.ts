/** `naru backup` and `naru restore`: save a cluster to a file, and restore it from one. */
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { isArchive, readArchive } from '../backups/backup-archive.ts';
import { takeFullBackup } from '../backups/full-backup.ts';
import { planRestore, type RestorePlan } from '../backups/restore-plan.ts';
import { rotateBackups } from '../backups/rotate-backups.ts';
import { NotRunningError, RefusedError } from '../base/errors.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { files } from '../spec/data-dir-layout.ts';
import { describeCluster, flagValue, type ProcessSpec, type Topology } from '../spec/topology.ts';
import { claimDataDir } from '../state/data-dir.ts';
import { findCluster, findComposeCluster, refuseCompose } from '../state/find-cluster.ts';
import { forgetMachines, resolveOptions, saveOptions } from '../state/saved-options.ts';
import { KEPT, restoreMembers, type MemberPaths } from '../store/restore-members.ts';
import { takeBackup, withTemporaryFile } from '../store/take-backup.ts';
import { lockStopped } from '../supervisor/data-dir-lock.ts';
import { dataDirFlag, splitArguments, type Command } from './command.ts';

export const disableAuthFlag = {
  'disable-auth': {
    type: 'boolean',
    default: false,
    description: "Turn off the store's user authentication in the result. kv-raft and etcd hash passwords differently.",
  },
} as const satisfies FlagTable;

export const formatFlags = {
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
  ...formatFlags,
  rotate: {
    type: 'boolean',
    default: false,
    description: 'Instead of FILE, take the next scheduled backup now: write it, verify it, and prune older ones.',
  },
  ...dataDirFlag,
} as const satisfies FlagTable;
const restoreFlags = {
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
): { readonly words: readonly string[]; readonly values: FlagValues<T> } {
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
  return { words, values: parseFlags(table, flags) };
}

/** @throws UsageError unless there is exactly one word */
function fileNameOf([name, ...rest]: readonly string[], usage: string): string {
  if (name === undefined || rest.length > 0) throw new UsageError(`usage: ${usage}`);
  return name;
}

const dataDirOf = ({ args }: ProcessSpec): string => flagValue(args, 'data-dir') ?? '';

const memberDirsOf = ({ processes }: Topology): readonly string[] =>
  processes.filter(({ role }) => role === 'kv').map(dataDirOf);

async function printSize(file: string, { print }: CommandContext): Promise<void> {
  print(`${file}: ${((await stat(file)).size / 2 ** 20).toFixed(1)} MiB`);
}

async function rotate(dataDir: string, context: CommandContext): Promise<number> {
  await refuseCompose(dataDir, 'run `docker compose run --rm -T backup --full > FILE`');
  if (!existsSync(join(dataDir, files.cluster))) {
    // A node that has joined gets the more specific error.
    await resolveOptions(dataDir, {});
    throw new NotRunningError(`no cluster found in ${dataDir}`);
  }
  await printSize(await rotateBackups(await findCluster(dataDir), context), context);
  return 0;
}

export const backupCommand: Command = {
  summary: 'Save the store, or the whole cluster, to a file',
  details: `The cluster may be running or stopped. With - as FILE, the backup is written to stdout.
It contains all API objects, including Secrets, but not the contents of volumes. Without --full, it is a
plain snapshot of the store. A running cluster also takes full backups on a schedule; see \`naru up --help\`.`,
  usage: 'naru backup FILE [flags]',
  flags: backupFlags,
  async run(context) {
    const { words, values } = parseFileAndFlags(backupFlags, context.argv);
    const forEtcd = parseFormat(values);
    const dataDir = resolve(context.cwd, values['data-dir']);
    if (values.rotate) {
      if (words.length > 0 || forEtcd !== undefined)
        throw new UsageError('--rotate cannot be used with FILE or --format');
      return await rotate(dataDir, context);
    }
    const name = fileNameOf(words, this.usage);
    const topology = await findCluster(dataDir);
    const file = name === '-' ? undefined : resolve(context.cwd, name);
    if (file === undefined) refuseTerminal(context);
    const stopped =
      (await findComposeCluster(dataDir)) !== undefined
        ? { advice: 'run `docker compose run --rm -T backup > FILE`' }
        : topology.etcd !== undefined
          ? { advice: 'etcd must be running for a backup' }
          : { dataDirs: memberDirsOf(topology) };
    await (values.full ? takeFullBackup : takeBackup)({ topology, file, stopped, forEtcd }, context);
    if (file !== undefined) await printSize(file, context);
    return 0;
  },
};

function pathsOf(member: ProcessSpec): MemberPaths {
  const current = dataDirOf(member);
  return { current, staging: `${current}.restoring`, staged: `${current}.restoring` };
}

interface Restore {
  readonly snapshot: string;
  /** The cluster before the restore. */
  readonly before: Topology;
  /** Undefined for a plain snapshot. */
  readonly plan: RestorePlan | undefined;
  readonly values: FlagValues<typeof restoreFlags>;
}

async function restore({ snapshot, before, plan, values }: Restore, context: CommandContext): Promise<void> {
  const { options } = plan ?? before;
  const { dataDir, etcd } = options;
  const keepsEtcd = etcd !== undefined && !values['to-kv-raft'];
  if (keepsEtcd && plan?.adoptsOptions !== true)
    throw new RefusedError(
      "this cluster uses an external etcd; restore it with etcd's `snapshot restore`, or pass --to-kv-raft to migrate to the built-in store",
    );
  // The restored store has members on this machine only.
  const topology = describeCluster({ ...options, machines: undefined, etcd: keepsEtcd ? etcd : undefined });
  const prepare = await claimDataDir(dataDir, 'cluster');
  const finish = async (): Promise<void> => {
    await plan?.install();
    await forgetMachines(dataDir);
    if (plan?.adoptsOptions === true || etcd !== undefined) await saveOptions(topology.options);
  };
  const retired = memberDirsOf(before);
  const hadData = retired.some((each) => existsSync(each));
  if (keepsEtcd) {
    await prepare();
    await finish();
    context.print(
      `restored the keys and options, but not the objects in etcd (${etcd.servers.join(', ')}). If those are lost, ` +
        "pass the archive's snapshot.db to etcd's `snapshot restore`, or run this command again with --to-kv-raft.",
    );
  } else {
    const flags = [`--disable-auth=${values['disable-auth']}`];
    await restoreMembers({ file: snapshot, topology, pathsOf, flags, retired, prepare, finish }, context);
    const kept = hadData ? `; the previous data is in ${join(dataDir, `kv-*.${KEPT}`)}` : '';
    context.print(`restored${kept}. Start the cluster with \`${commandLine('up', dataDir, context)}\`.`);
    if (etcd !== undefined) context.print('The cluster now uses the built-in store. The data in etcd was not changed.');
  }
  for (const note of plan?.notes ?? []) context.remark(note);
  if ((before.options.machines?.others.length ?? 0) > 0)
    context.remark('This is now the only control-plane machine. Run `naru reset` on the others, and join them again.');
}

export const restoreCommand: Command = {
  summary: 'Restore a cluster from a backup',
  details: `The cluster must be stopped. FILE is a full backup, or a snapshot from \`naru backup\` or from etcd.
A full backup also restores the keys and options, so the data directory may be empty.
The previous data is kept in the data directory as kv-*.before-restore.`,
  usage: 'naru restore FILE [flags]',
  flags: restoreFlags,
  async run(context) {
    const { words, values } = parseFileAndFlags(restoreFlags, context.argv);
    const dataDir = resolve(context.cwd, values['data-dir']);
    const file = resolve(context.cwd, fileNameOf(words, this.usage));
    const replacesKeys = values['replace-keys'];
    await refuseCompose(dataDir, 'run `docker compose down`, then `docker compose run --rm -T restore < FILE`');
    const before = await findCluster(dataDir);
    if (!existsSync(file)) throw new UsageError(`backup file ${file} does not exist`);
    await using _lock = await lockStopped(dataDir);
    if (await isArchive(file))
      await withTemporaryFile(context, async (snapshot) => {
        const plan = await planRestore(await readArchive(file, snapshot), { dataDir, replacesKeys });
        await restore({ snapshot, before, plan, values }, context);
      });
    else if (replacesKeys) throw new UsageError(`--replace-keys requires a full backup, and ${file} is not one`);
    else await restore({ snapshot: file, before, plan: undefined, values }, context);
    return 0;
  },
};
