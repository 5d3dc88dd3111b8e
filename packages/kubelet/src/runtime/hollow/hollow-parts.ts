import { join } from 'node:path';
import { equalJson, type Pod, type Stored } from '@naru/api';
import { parseDuration, type Clock } from '@naru/component';
import type { UsageSource } from '../../node/usage-reader.ts';
import type { PodSetup } from '../../pod/pod-setup.ts';
import type { PodStorage } from '../../pod/pod-storage.ts';
import type { SyncPolicy } from '../../pod/pod-workers.ts';
import type { RuntimeService } from '../../runtime-service.ts';
import { StreamRefusal, StreamTargets } from '../../streaming/stream-targets.ts';
import { LOCAL_VOLUMES_DIRECTORY } from '../../volume/local-volumes.ts';
import type { PartsDependencies, RuntimeParts } from '../runtime-parts.ts';
import { validateHollowAnnotations, hollowUsage } from './hollow-life.ts';
import { HollowProbes } from './hollow-probes.ts';
import { hollowExitAnnotation } from './hollow-runtime.ts';

/** Every image is present, and a container has no environment or mounts. */
const setup: PodSetup = {
  ensureImages: async ({ container }) => ({ image: { id: container.image ?? '' }, volumes: new Map() }),
  async containerConfig({ pod, container }) {
    const problem = validateHollowAnnotations(pod, parseDuration);
    if (problem !== undefined) throw new Error(problem);
    return { envs: [], mounts: [], annotations: hollowExitAnnotation(pod, container) };
  },
};

const noStorage: PodStorage = {
  setUpVolumes: async () => new Map(),
  nextTokenRenewal: () => undefined,
  terminationMessage: () => undefined,
  unmount: async () => {},
  tearDown: async () => {},
  removeLogs: async () => {},
  removeOrphans: async () => {},
};

/** A node may have thousands of hollow pods, so every avoidable sync and write is skipped. */
const syncPolicy: SyncPolicy = {
  relistMs: 300_000,
  resyncMs: undefined,
  needsSync: ({ metadata: a }: Stored<Pod>, { metadata: b }: Stored<Pod>) =>
    a.generation === undefined ||
    a.generation !== b.generation ||
    a.deletionTimestamp !== b.deletionTimestamp ||
    a.deletionGracePeriodSeconds !== b.deletionGracePeriodSeconds ||
    !equalJson(a.annotations, b.annotations),
  reportsFinalStatus: false,
};

/** A container uses what its pod's annotations declare, and the node uses the sum of its containers. */
function declaredUsage(clock: Clock): UsageSource {
  return {
    sampleContainers: async () => (_id, pod, previous) => {
      const { cores, bytes } = hollowUsage(pod);
      const timestamp = clock.now();
      const passedMs = timestamp - (previous?.timestamp ?? timestamp);
      const cpuNanoseconds = (previous?.cpuSeconds ?? 0) * 1e9 + cores * passedMs * 1e6;
      return { timestamp, cpuNanoseconds, workingSetBytes: bytes };
    },
    sampleNode: (containers) => ({
      cpuNanoseconds: containers.reduce((sum, { cpuSeconds }) => sum + cpuSeconds * 1e9, 0),
      workingSetBytes: containers.reduce((sum, each) => sum + each.workingSetBytes, 0),
    }),
  };
}

/** Refuses exec, attach and port-forward. A missing pod is still a 404. */
export class HollowStreamTargets extends StreamTargets {
  protected override podUid(namespace: string, name: string): never {
    super.podUid(namespace, name);
    throw new StreamRefusal(400, 'hollow pods have no processes: exec, attach and port-forward are not supported');
  }
}

/** Simulates local volumes: returns their paths without touching the disk. */
export function hollowLocalVolumes(rootDir: string): RuntimeParts['localVolumes'] {
  return { create: (name) => join(rootDir, LOCAL_VOLUMES_DIRECTORY, name), delete: async () => {} };
}

/** Creates the parts for the hollow runtime. None of them touches the machine. */
export function createHollowParts(
  runtime: RuntimeService,
  rootDir: string,
  { workers, clock }: Pick<PartsDependencies, 'workers' | 'clock'>,
): RuntimeParts {
  const probes = new HollowProbes({ clock, onChange: (uid) => workers().probed(uid) });
  return {
    pods: {
      setup,
      storage: noStorage,
      probes,
      hooks: { run: async () => {} },
      // The events of thousands of hollow pods would cost more than the pods.
      recorder: { event: () => undefined },
      devices: undefined,
      syncPolicy,
    },
    volumes: { inUse: [], claimMounts: () => [] },
    localVolumes: hollowLocalVolumes(rootDir),
    usage: declaredUsage(clock),
    streamTargets: new HollowStreamTargets({ runtime, find: (namespace, name) => workers().find(namespace, name) }),
    findContainerLog: async () => ({ status: 400, message: 'hollow containers have no logs' }),
    [Symbol.asyncDispose]: async () => probes[Symbol.dispose](),
  };
}
