import { helpText, parseFlags, UsageError, type FlagTable } from '@naru/component';
import { checkPasswords } from './backup/password-check.ts';
import { readSnapshotFile, writeEtcdSnapshot, writeKvRaftSnapshot } from './backup/snapshot-files.ts';
import { readStoppedCluster } from './backup/stopped-cluster.ts';
import { bumpedRevision, type StoreState } from './backup/store-state.ts';
import { VersionArchive } from './mvcc/version-archive.ts';
import { snapshotFlags } from './snapshot-flags.ts';

const BUMP_REVISION_DEFAULT = 1_000_000_000;

const backupFlags = {
  'data-dir': { type: 'list', description: 'Data directories of the stopped members. List all that remain.' },
  snapshot: { type: 'string', description: 'A kv-raft or etcd snapshot to convert, instead of --data-dir.' },
  format: { type: 'string', default: 'kv-raft', values: ['kv-raft', 'etcd'], description: 'Output format.' },
  'bump-revision': {
    type: 'integer',
    min: 1,
    description: `With --format etcd, the amount to add to the revision (default ${BUMP_REVISION_DEFAULT}).`,
  },
  ...snapshotFlags,
} as const satisfies FlagTable;

const SUMMARY = 'Writes a snapshot in kv-raft or etcd format, from stopped members or from another snapshot.';

/**
 * Runs `kv-raft backup FILE [flags]`, and prints a JSON summary or the help.
 * @throws UsageError that names the flag; Error if no source is readable or the file cannot be written
 */
export async function backupCommand(argv: readonly string[], print: (line: string) => void): Promise<void> {
  if (argv.includes('--help') || argv.includes('-h')) {
    print(helpText('kv-raft backup FILE', SUMMARY, backupFlags).trimEnd());
    return;
  }
  const [file, ...rest] = argv;
  if (file === undefined || file.startsWith('-')) throw new UsageError('the first argument must be the output file');
  const values = parseFlags(backupFlags, rest);
  const { 'data-dir': dataDirs = [], snapshot, 'skip-hash-check': skipHashCheck } = values;
  const { 'bump-revision': bump, 'bump-revision-to': bumpRevisionTo, 'disable-auth': disableAuth } = values;
  const isForEtcd = values.format === 'etcd';
  if (dataDirs.length > 0 === (snapshot !== undefined)) throw new UsageError('pass either --data-dir or --snapshot');
  if (skipHashCheck && snapshot === undefined) throw new UsageError('--skip-hash-check requires --snapshot');
  if (!isForEtcd && (bump !== undefined || bumpRevisionTo !== undefined))
    throw new UsageError(
      '--bump-revision and --bump-revision-to require --format etcd; otherwise pass them to `kv-raft restore`',
    );

  const read: { readonly state: StoreState; readonly source: string; readonly warnings: readonly string[] } =
    snapshot === undefined
      ? await readStoppedCluster(dataDirs)
      : {
          state: await readSnapshotFile(snapshot, {
            skipHashCheck,
            keepHistory: !isForEtcd,
            archive: new VersionArchive(),
          }),
          source: snapshot,
          warnings: [],
        };
  using store = read.state.store;
  const target = isForEtcd ? 'etcd' : 'kv-raft';
  const warnings = [...read.warnings, ...checkPasswords(read.state.auth, { target, disableAuth })];
  const revision = isForEtcd
    ? bumpedRevision(store.revision, { bumpRevision: bump ?? BUMP_REVISION_DEFAULT, bumpRevisionTo })
    : store.revision;
  await (isForEtcd ? writeEtcdSnapshot(file, read.state, revision) : writeKvRaftSnapshot(file, read.state));
  print(JSON.stringify({ file, format: target, source: read.source, revision, warnings, msg: 'saved' }));
}
