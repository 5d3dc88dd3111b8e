// A call on a user's volume can block forever, so the kubelet makes it through `VolumeAccess`. boundaries.ts applies these rules to
// each source file.
import { posix } from 'node:path';

const SRC = 'packages/kubelet/src/';
const CALLS = 'volume/calls/';

/** The files and directories of the kubelet that may access files or start programs themselves, by what they access. */
const directUsers: Readonly<Record<string, readonly string[]>> = {
  'volumes, for VolumeAccess': ['volume/access/', CALLS, 'volume/file-system-usage.ts', 'volume/mount-command.ts'],
  'the directories that volumes are mounted on, and the volumes that the kubelet fills': [
    'clean-up.ts',
    'node/details-reader.ts',
    'node/disk-usage.ts',
    'volume/atomic-writer.ts',
    'volume/plain-writer.ts',
    'volume/csi/volume-records.ts',
    'volume/empty-dir.ts',
    'volume/local-volumes.ts',
    'volume/nfs-plugin.ts',
    'volume/volume-directories.ts',
    'volume/volume-manager.ts',
  ],
  "the kubelet's own state, logs and sockets": [
    'backup/',
    'certificate/',
    'devices/',
    'dra/',
    'grpc/',
    'kubelet.ts',
    'log/',
    'plugins/',
    'pod/image-pull-records.ts',
    'pod/linux-pods.ts',
    'pod/node-mounts.ts',
    'pod/pod-storage.ts',
    'pod/termination-message.ts',
    'pod/user-namespaces.ts',
    'runtime/cri/',
    'runtime/open-runtime.ts',
    'runtime/process/attachment.ts',
    'runtime/process/container-record.ts',
    'runtime/process/exec-process.ts',
    'runtime/process/log-pump.ts',
    'runtime/process/loopback-network.ts',
    'runtime/process/mount-links.ts',
    'runtime/process/process-container.ts',
    'runtime/process/process-runtime.ts',
    'runtime/process/record-repair.ts',
    'runtime/process/terminal-size.ts',
    'server/serving-certificate.ts',
    'streaming/stream-targets.ts',
  ],
  "the operating system and the node's configuration": [
    'node/cni-config-file.ts',
    'node/image-gc-manager.ts',
    'node/logind.ts',
    'node/machine-stats.ts',
    'node/machine.ts',
    'pod/pod-cgroups.ts',
    'pod/static-pods.ts',
    'server/system-logs.ts',
  ],
  "a pod's own files, in the pod's process": ['hello/'],
};
const mayAccess = Object.values(directUsers).flat();

const directAccess =
  /'(?:node:)?(?:fs|fs\/promises|child_process)'|\b(?:ensurePropagation|mountsBelow|readFileSystem|removeTree|runMount|runProgram|tryProgramSync|unmountTree)(?=\()/u;
/** These would stop the other volumes' calls in the helper, or occupy several of its threads. */
const blockingOrParallel = /Sync\b|\bPromise\.all/u;

/**
 * @param code the file's source without its comments
 * @param importsOf finds the import specifiers in a statement
 */
export function checkVolumeRules(path: string, code: string, importsOf: (code: string) => string[]): string[] {
  if (!path.startsWith(SRC)) return [];
  const file = path.slice(SRC.length);
  if (file.startsWith(CALLS))
    return blockingOrParallel.test(code) ? [`${path}: make one asynchronous call on a volume at a time`] : [];
  const problems: string[] = [];
  const values = code
    .split(';')
    .filter((each) => !each.trimStart().startsWith('import type '))
    .join(';');
  const [direct] = mayAccess.some((each) => file.startsWith(each)) ? [] : (directAccess.exec(values) ?? []);
  if (direct !== undefined)
    problems.push(`${path}: use VolumeAccess instead of ${direct}, or list the file in scripts/volume-rules.ts`);
  const importsCall = importsOf(values).some((each) => posix.join(posix.dirname(file), each).startsWith(CALLS));
  if (importsCall && !file.startsWith('volume/access/'))
    problems.push(`${path}: run the functions of ${CALLS} with VolumeAccess.call`);
  return problems;
}
