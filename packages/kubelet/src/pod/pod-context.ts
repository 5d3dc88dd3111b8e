import type { Node, Pod, Service } from '@naru/api';
import type { Client, EventRecorder, Lister } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { DirectApiAccess } from '../plan/api-endpoint.ts';
import type { DeviceManager } from '../devices/device-manager.ts';
import type { CrashLoopBackoff } from '../plan/crash-loop-backoff.ts';
import { isEphemeral, isInitContainer, specOf } from '../plan/pod-spec.ts';
import type { Probes } from '../probe/probe-manager.ts';
import {
  labels,
  type ImageService,
  type PodSandboxConfig,
  type RuntimeFeatures,
  type RuntimeService,
} from '../runtime-service.ts';
import type { Refusal } from '../plan/admit.ts';
import type { ImagePuller } from './image-puller.ts';
import type { LifecycleHooks } from './lifecycle-hooks.ts';
import type { LinuxPods } from './linux-pods.ts';
import type { ObjectCache } from '../object-cache.ts';
import type { VolumeManager } from '../volume/volume-manager.ts';
import type { StatusManager } from './status-manager.ts';

/** What every pod's worker works with; one per kubelet. */
export interface PodContext {
  readonly client: Client;
  readonly runtime: RuntimeService;
  readonly images: ImageService;
  readonly features: () => RuntimeFeatures;
  /** Why no pod can get a network yet, or undefined when it can. */
  readonly networkNotReady: () => string | undefined;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly statuses: StatusManager;
  readonly probes: Probes;
  readonly hooks: LifecycleHooks;
  readonly volumes: VolumeManager;
  readonly objects: ObjectCache;
  readonly services: Lister<Service>;
  /** Set where containers are processes of the host. */
  readonly directApiAccess?: DirectApiAccess | undefined;
  /** The kubelet's own node as the API has it, once it is known. */
  readonly node: () => Node | undefined;
  readonly startBackoff: CrashLoopBackoff;
  readonly hostIP: string;
  readonly podLogsFolder: string;
  /** Holds a folder per pod, named for its uid. */
  readonly podsFolder: string;
  /** Whether containers are real: have volumes, environments, probes and hooks. Hollow ones do not. */
  readonly isHollow: boolean;
  /** Where containers are made of images and isolated; undefined where they are processes of the host, or nothing. */
  readonly linux: { readonly pods: LinuxPods; readonly images: ImagePuller } | undefined;
  /** Devices of plugins; undefined where containers are none. */
  readonly devices: Pick<DeviceManager, 'allocate' | 'prepare'> | undefined;
  /** Why a pod that has not begun here may not, or undefined if it may. */
  readonly admit: (pod: Pod) => Refusal | undefined;
  /** Why a pod that runs here cannot have what it asks for now, or undefined if it can. */
  readonly admitResize: (pod: Pod) => Refusal | undefined;
}

export function podLogFolder(podLogsFolder: string, pod: Pod): string {
  const { namespace = '', name = '', uid = '' } = pod.metadata;
  return `${podLogsFolder}/${namespace}_${name}_${uid}`;
}

export function podFolder(context: Pick<PodContext, 'podsFolder'>, pod: Pod): string {
  return `${context.podsFolder}/${pod.metadata.uid}`;
}

export function podLabels(pod: Pod): Record<string, string> {
  const { namespace = '', name = '', uid = '' } = pod.metadata;
  return { [labels.podName]: name, [labels.podNamespace]: namespace, [labels.podUid]: uid };
}

export function sandboxConfig(context: PodContext, pod: Pod, attempt: number): PodSandboxConfig {
  const { namespace = '', name = '', uid = '' } = pod.metadata;
  const spec = specOf(pod);
  return {
    metadata: { name, namespace, uid, attempt },
    // The kernel's limit, as upstream.
    hostname: (spec.hostname ?? name).slice(0, 63).replace(/[-.]+$/u, ''),
    logDirectory: podLogFolder(context.podLogsFolder, pod),
    labels: { ...pod.metadata.labels, ...podLabels(pod) },
    annotations: pod.metadata.annotations ?? {},
    hostNetwork: spec.hostNetwork === true,
    ...context.linux?.pods.sandbox(pod),
  };
}

/** `spec.containers{name}`: the part of a pod that an event is about. */
export function containerFieldPath(pod: Pod, name: string): string {
  const list = isInitContainer(pod, name)
    ? 'initContainers'
    : isEphemeral(pod, name)
      ? 'ephemeralContainers'
      : 'containers';
  return `spec.${list}{${name}}`;
}
