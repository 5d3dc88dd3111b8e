import { posix } from 'node:path';
import { equalJson, isTerminalPhase, localVolumeDirectories, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { findContainerLog } from '../../log/container-log.ts';
import type { UsageSource } from '../../node/usage-reader.ts';
import { ObjectCache } from '../../object-cache.ts';
import { allContainerStatuses } from '../../plan/pod-spec.ts';
import type { PodRecorder } from '../../pod/pod-events.ts';
import type { SyncPolicy } from '../../pod/pod-workers.ts';
import { StreamRefusal, StreamTargets } from '../../streaming/stream-targets.ts';
import type { PartsDependencies, RuntimeParts } from '../runtime-parts.ts';
import { hollowUsage } from './hollow-life.ts';
import { hollowMachine } from './hollow-machine.ts';
import { HollowPodSetup } from './hollow-pod-setup.ts';
import { HollowProbes } from './hollow-probes.ts';
import type { HollowRuntime } from './hollow-runtime.ts';
import { HollowVolumes } from './hollow-volumes.ts';

/**
 * How long a deleted pod takes to stop. `kubectl delete` 1.34 gets the pod, then lists it by name without comparing UIDs, and
 * waits forever if a StatefulSet has replaced it in between. The pod must therefore outlive both requests, as a real one does.
 */
const STOP_MS = 250;

/** The events of a healthy pod. For thousands of hollow pods, they would cost more than the pods. */
const routineEvents: ReadonlySet<string> = new Set(['Created', 'Started', 'Killing']);

function needsSync(pod: Stored<Pod>, previous: Stored<Pod>): boolean {
  const [{ metadata: a }, { metadata: b }] = [pod, previous];
  return (
    a.generation === undefined ||
    a.generation !== b.generation ||
    a.deletionTimestamp !== b.deletionTimestamp ||
    a.deletionGracePeriodSeconds !== b.deletionGracePeriodSeconds ||
    isTerminalPhase(pod.status?.phase) !== isTerminalPhase(previous.status?.phase) ||
    !equalJson(a.annotations, b.annotations) ||
    (pod.spec?.readinessGates !== undefined && !equalJson(pod.status?.conditions, previous.status?.conditions)) ||
    // The next sync reports ImagePullBackOff.
    allContainerStatuses(pod.status).some(({ state }) => state?.waiting?.reason === 'ErrImagePull')
  );
}

/** A node may have thousands of hollow pods, so every avoidable sync is skipped. The pod's status is its only lasting state. */
const syncPolicy: SyncPolicy = {
  relistMs: undefined,
  resyncMs: undefined,
  needsSync,
  stopMs: STOP_MS,
  resumesFromStatus: true,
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
  return {
    create: async (name) => await Promise.resolve(posix.join(rootDir, localVolumeDirectories.inRootDir, name)),
    delete: async () => {},
    report: async () => await Promise.resolve({ disks: [], sizes: {} }),
  };
}

/** Creates the parts for the hollow runtime. None of them touches the machine. */
export function createHollowParts(
  runtime: HollowRuntime,
  { rootDir, nodeName }: { readonly rootDir: string; readonly nodeName: string },
  dependencies: PartsDependencies,
): RuntimeParts {
  const { workers, client, clock, random, logger, signal } = dependencies;
  const wake = (uid: string): void => workers().wake(uid);
  const onChange = (uids: readonly string[]): void => {
    for (const uid of uids) wake(uid);
  };
  const objects = new ObjectCache({ shared: dependencies.sharedObjects, client, clock, random, logger, onChange });
  const recorder: PodRecorder = {
    event(pod, note, options) {
      if (!routineEvents.has(note.reason)) dependencies.recorder.event(pod, note, options);
    },
  };
  const probes = new HollowProbes({ clock, onChange: (uid) => workers().probed(uid) });
  const machine = hollowMachine(nodeName);
  return {
    machine: () => machine,
    pods: {
      setup: new HollowPodSetup({ runtime, objects, recorder, clock, signal }),
      storage: new HollowVolumes({ client, objects, recorder, wake, clock, signal }),
      probes,
      hooks: { run: async () => {} },
      recorder,
      devices: undefined,
      syncPolicy,
    },
    volumes: { inUse: [], states: [], claimUsage: async () => [] },
    localVolumes: hollowLocalVolumes(rootDir),
    usage: declaredUsage(clock),
    streamTargets: new HollowStreamTargets({ runtime, find: (namespace, name) => workers().find(namespace, name) }),
    findContainerLog: async (request) => await findContainerLog(runtime, request),
    async [Symbol.asyncDispose]() {
      probes[Symbol.dispose]();
      await objects[Symbol.asyncDispose]();
    },
  };
}
