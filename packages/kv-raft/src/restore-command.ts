import { helpText, parseFlags, UsageError, type FlagTable } from '@naru/component';
import { flags as memberFlags, parseInitialCluster, checkInitialCluster } from './flags.ts';
import { snapshotFlags } from './snapshot-flags.ts';
import { restoreBackup } from './backup/restore.ts';

/** The flags of etcdutl's `snapshot restore`, plus two for migrations. */
const restoreFlags = {
  name: memberFlags.name,
  'data-dir': memberFlags['data-dir'],
  'initial-cluster': memberFlags['initial-cluster'],
  'initial-cluster-token': memberFlags['initial-cluster-token'],
  'initial-advertise-peer-urls': memberFlags['initial-advertise-peer-urls'],
  'bump-revision': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'How much to increase the latest revision after restore.',
  },
  'mark-compacted': {
    type: 'boolean',
    default: false,
    description: 'Mark all revisions before the bumped revision as compacted. Requires --bump-revision.',
  },
  ...snapshotFlags,
} as const satisfies FlagTable;

const SUMMARY = 'Restores a kv-raft or etcd snapshot into the data directory of one member of a new cluster.';

/**
 * Runs `kv-raft restore FILE [flags]`, and prints a JSON summary or the help.
 * @throws UsageError that names the flag; Error if the file cannot be restored
 */
export async function restoreCommand(argv: readonly string[], print: (line: string) => void): Promise<void> {
  if (argv.includes('--help') || argv.includes('-h')) {
    print(helpText('kv-raft restore FILE', SUMMARY, restoreFlags).trimEnd());
    return;
  }
  const [file, ...rest] = argv;
  if (file === undefined || file.startsWith('-')) throw new UsageError('the first argument must be the snapshot file');
  const values = parseFlags(restoreFlags, rest);
  const [bumpRevision, markCompacted] = [values['bump-revision'], values['mark-compacted']];
  if (bumpRevision > 0 !== markCompacted)
    throw new UsageError('--bump-revision and --mark-compacted must be used together');
  const bumpRevisionTo = values['bump-revision-to'];
  if (bumpRevisionTo !== undefined && !markCompacted)
    throw new UsageError('--bump-revision-to requires --bump-revision and --mark-compacted');
  const initialCluster = parseInitialCluster(values);
  checkInitialCluster(values, initialCluster);
  const dataDir = values['data-dir'] ?? `${values.name}.etcd`;
  const { memberId, clusterId, revision, warnings } = await restoreBackup({
    file,
    dataDir,
    name: values.name,
    initialCluster,
    initialClusterToken: values['initial-cluster-token'],
    bumpRevision,
    bumpRevisionTo,
    markCompacted,
    disableAuth: values['disable-auth'],
    skipHashCheck: values['skip-hash-check'],
  });
  const ids = { cluster: clusterId.toString(16), member: memberId.toString(16) };
  print(JSON.stringify({ ...ids, name: values.name, dataDir, revision, warnings, msg: 'restored' }));
}
