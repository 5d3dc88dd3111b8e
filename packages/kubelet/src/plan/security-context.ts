import { allContainers, type Container, type Pod } from '@naru/api';
import { appArmorProfileOf } from '@naru/api/rules';
import type {
  Image,
  Int64Value,
  LinuxContainerSecurityContext,
  LinuxSandboxSecurityContext,
  NamespaceOption,
  SecurityProfile,
  UserNamespace,
} from '../runtime-service.ts';
import { specOf } from './pod-spec.ts';

type PodSecurityContext = NonNullable<NonNullable<Pod['spec']>['securityContext']>;
type SeccompProfile = NonNullable<PodSecurityContext['seccompProfile']>;
type AppArmorProfile = NonNullable<PodSecurityContext['appArmorProfile']>;

/** The default masked and read-only paths in /proc and /sys. `procMount: Unmasked` disables both lists. */
const maskedPaths = [
  '/proc/asound',
  '/proc/acpi',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/sys/firmware',
  '/sys/devices/virtual/powercap',
];
const readonlyPaths = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sys', '/proc/sysrq-trigger'];

interface PodSecurityOptions {
  /** The pod's user namespace and ID mappings. */
  readonly userNamespace: UserNamespace;
}

export interface SecurityOptions extends PodSecurityOptions {
  /** The directory that a seccomp `localhostProfile` is relative to. */
  readonly seccompProfileRoot: string;
  /** Whether a container without a seccomp profile gets RuntimeDefault. */
  readonly seccompDefault?: boolean | undefined;
}

const int64 = (value: number | undefined): Int64Value | undefined => (value === undefined ? undefined : { value });

/** Returns a copy without the undefined properties. */
function present<T extends object>(values: T): { [K in keyof T]: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as {
    [K in keyof T]: Exclude<T[K], undefined>;
  };
}

function podNamespaces(pod: Pod, { userNamespace }: PodSecurityOptions): NamespaceOption {
  const { hostNetwork, hostPID, hostIPC, shareProcessNamespace } = specOf(pod);
  return {
    network: hostNetwork === true ? 'NODE' : 'POD',
    pid: hostPID === true ? 'NODE' : shareProcessNamespace === true ? 'POD' : 'CONTAINER',
    ipc: hostIPC === true ? 'NODE' : 'POD',
    usernsOptions: userNamespace,
  };
}

function seccompOf(
  profile: SeccompProfile | undefined,
  { seccompProfileRoot, seccompDefault }: SecurityOptions,
): SecurityProfile {
  if (profile === undefined) return { profileType: seccompDefault === true ? 'RuntimeDefault' : 'Unconfined' };
  const { type, localhostProfile = '' } = profile;
  if (type === 'RuntimeDefault' || type === 'Unconfined') return { profileType: type };
  if (type !== 'Localhost') throw new Error(`unsupported seccomp profile type ${JSON.stringify(type)}`);
  return { profileType: 'Localhost', localhostRef: `${seccompProfileRoot}/${localhostProfile}` };
}

function appArmorOf(profile: AppArmorProfile | undefined): SecurityProfile | undefined {
  if (profile === undefined) return undefined;
  const { type, localhostProfile = '' } = profile;
  if (type !== 'Localhost') return { profileType: type === 'RuntimeDefault' ? 'RuntimeDefault' : 'Unconfined' };
  return { profileType: 'Localhost', localhostRef: localhostProfile };
}

function groupsOf({ fsGroup, supplementalGroups = [] }: PodSecurityContext): readonly number[] {
  return fsGroup === undefined ? supplementalGroups : [fsGroup, ...supplementalGroups];
}

/** The CRI security context of a pod's sandbox, built as upstream does. */
export function sandboxSecurityContext(pod: Pod, options: PodSecurityOptions): LinuxSandboxSecurityContext {
  const own = specOf(pod).securityContext ?? {};
  return present({
    namespaceOptions: podNamespaces(pod, options),
    selinuxOptions: own.seLinuxOptions,
    runAsUser: int64(own.runAsUser),
    // containerd 1.x refuses a sandbox that has a group but no user.
    runAsGroup: own.runAsUser === undefined ? undefined : int64(own.runAsGroup),
    supplementalGroups: groupsOf(own),
    supplementalGroupsPolicy: own.supplementalGroupsPolicy as 'Merge' | 'Strict' | undefined,
    // The sandbox must be privileged if any of its containers is.
    privileged: allContainers(pod.spec).some(({ securityContext }) => securityContext?.privileged === true),
    // The pause process needs no special system calls; the pod's seccomp profile applies to its containers.
    seccomp: { profileType: 'RuntimeDefault' as const },
  });
}

/** The CRI security context of a container. Its own settings override the pod's, which override the image's user. */
export function containerSecurityContext(
  pod: Pod,
  container: Container,
  { image, targetId, ...options }: SecurityOptions & { readonly image: Image; readonly targetId?: string | undefined },
): LinuxContainerSecurityContext {
  const ofPod = specOf(pod).securityContext ?? {};
  const own = container.securityContext ?? {};
  const { capabilities } = own;
  const namespaces = podNamespaces(pod, options);
  const runAsUser = int64(own.runAsUser ?? ofPod.runAsUser);
  const isUnmasked = own.procMount === 'Unmasked';
  return present({
    namespaceOptions: targetId === undefined ? namespaces : { ...namespaces, pid: 'TARGET' as const, targetId },
    selinuxOptions: own.seLinuxOptions ?? ofPod.seLinuxOptions,
    runAsUser: runAsUser ?? int64(image.uid ?? (image.username === undefined ? 0 : undefined)),
    runAsUsername: runAsUser === undefined && image.uid === undefined ? image.username : undefined,
    runAsGroup: int64(own.runAsGroup ?? ofPod.runAsGroup),
    supplementalGroups: groupsOf(ofPod),
    supplementalGroupsPolicy: ofPod.supplementalGroupsPolicy as 'Merge' | 'Strict' | undefined,
    privileged: own.privileged === true,
    capabilities:
      capabilities === undefined
        ? undefined
        : { addCapabilities: capabilities.add ?? [], dropCapabilities: capabilities.drop ?? [] },
    readonlyRootfs: own.readOnlyRootFilesystem === true,
    noNewPrivs: own.allowPrivilegeEscalation === false,
    maskedPaths: isUnmasked ? [] : maskedPaths,
    readonlyPaths: isUnmasked ? [] : readonlyPaths,
    seccomp: seccompOf(own.seccompProfile ?? ofPod.seccompProfile, options),
    apparmor: appArmorOf(appArmorProfileOf(pod, container)),
  });
}

/** Upstream's error message if the container would violate runAsNonRoot; otherwise undefined. */
export function nonRootViolation(pod: Pod, container: Container, image: Image): string | undefined {
  const ofPod = specOf(pod).securityContext ?? {};
  const own = container.securityContext ?? {};
  if ((own.runAsNonRoot ?? ofPod.runAsNonRoot) !== true) return undefined;
  const where = `(pod: ${JSON.stringify(`${pod.metadata.name}_${pod.metadata.namespace}(${pod.metadata.uid})`)}, container: ${container.name})`;
  const user = own.runAsUser ?? ofPod.runAsUser;
  if (user !== undefined) return user === 0 ? `container's runAsUser breaks non-root policy ${where}` : undefined;
  if (image.uid !== undefined)
    return image.uid === 0 ? `container has runAsNonRoot and image will run as root ${where}` : undefined;
  if (image.username !== undefined)
    return `container has runAsNonRoot and image has non-numeric user (${image.username}), cannot verify user is non-root ${where}`;
  return `container has runAsNonRoot and image will run as root ${where}`;
}
