/** Stops a machine's pods and processes in order. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component';
import { unmountTree } from '@naru/node';
import { volumeDirectories, type NodeCleanup } from '../host/processes/node-cleanup.ts';
import { killPodProcesses } from '../host/processes/pod-processes.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { Role } from '../spec/process-spec.ts';
import { reserveOf } from '../state/disk-space.ts';
import type { ManagedProcess } from './processes/managed-process.ts';
import { STOP_GRACE_MS } from './processes/process-handle.ts';
import type { ProcessSet } from './processes/process-set.ts';

/**
 * How long the controllers keep running after the kubelets stop. It is long enough to remove terminating pods from Service
 * endpoints, and too short to mark the nodes unreachable and evict their pods.
 */
const CONTROLLERS_OVERLAP_MS = 5000;

/** The order in which roles are stopped after the pods, whose preStop hooks may need any of them. */
const stopOrder: readonly (readonly Role[])[] = [
  ['kube-proxy', 'cluster-dns', 'ingress', 'metrics-server', 'containerd'],
  ['apiserver'],
  ['kv'],
];

/**
 * Stops the pods, then the processes, with the API servers and the store last.
 * @param hasLostDataDir whether the data directory is being deleted or was moved
 * @returns an error message for each remaining container or mount
 */
export async function shutDown(
  processes: ProcessSet,
  cleanup: NodeCleanup,
  { hasLostDataDir }: { readonly hasLostDataDir: boolean },
): Promise<readonly string[]> {
  const { dataDir } = processes.options;
  await reserveOf(dataDir).release();
  // Pods outlive a killed or paused containerd, and cannot be stopped without it.
  const runtimes = processes.withRoles(['containerd']);
  for (const each of runtimes) if (!each.resume()) each.start();
  const nodes = Promise.all(
    processes.withRoles(['kubelet']).map(async (each) => {
      await each.stop(STOP_GRACE_MS);
      if (!hasLostDataDir || runtimes.length === 0)
        return await cleanup.run(each.spec, processes.logFile(each.spec.name));
      // containerd cannot stop a sandbox without its files. The release of the host kills the containers.
      return await Promise.all(volumeDirectories([each.spec]).map(unmountTree)).then(
        () => [],
        (error: unknown) => [messageOf(error)],
      );
    }),
  );
  await Promise.race([nodes, delay(CONTROLLERS_OVERLAP_MS, undefined, { ref: false })]);
  await stopRoles(processes, ['scheduler', 'controller-manager']);
  const errors = (await nodes).flat();
  // The cleanup knows nothing of containers whose files were deleted.
  await killPodProcesses(dataDir, 'all');
  for (const roles of stopOrder) await stopRoles(processes, roles);
  await processes.flushProcessTable();
  // The next start would take it for the user's file.
  if (hasLostDataDir) await rm(join(dataDir, files.processes), { force: true });
  return errors;
}

async function stopRoles(processes: ProcessSet, roles: readonly Role[]): Promise<void> {
  // After SIGTERM, kube-proxy would keep its load balancer addresses for a successor.
  const signalOf = ({ spec }: ManagedProcess) => (spec.role === 'kube-proxy' ? 'SIGINT' : 'SIGTERM');
  await Promise.all(processes.withRoles(roles).map(async (each) => await each.stop(STOP_GRACE_MS, signalOf(each))));
}
