/** Finds the pod settings that the process runtime cannot enforce, because it does not isolate containers. */
import { initAndRegularContainers, type Container, type Pod } from '@naru/api';

type VolumeMount = NonNullable<Container['volumeMounts']>[number];
import { specOf } from './pod-spec.ts';

/** The securityContext fields that the process runtime ignores, except those that only restate a pod's defaults. */
const ignoredSecurity = [
  'runAsUser',
  'runAsGroup',
  'fsGroup',
  'supplementalGroups',
  'capabilities',
  'privileged',
  'readOnlyRootFilesystem',
  'seccompProfile',
  'appArmorProfile',
  'seLinuxOptions',
  'sysctls',
  'procMount',
] as const;

/** Whether a mount is read-only. The service account token mount is excluded, since every pod gets it automatically. */
const isReadOnly = ({ readOnly, mountPath }: VolumeMount): boolean =>
  readOnly === true && !mountPath.startsWith('/var/run/secrets/kubernetes.io/');

/** The names of the fields that a pod sets and the process runtime does not enforce, without duplicates. */
export function unenforcedFields(pod: Pod): readonly string[] {
  const spec = specOf(pod);
  const containers = initAndRegularContainers(spec);
  const contexts = [spec.securityContext, ...containers.map(({ securityContext }) => securityContext)] as readonly (
    | Readonly<Record<string, unknown>>
    | undefined
  )[];
  const isAsked = (field: string): boolean =>
    contexts.some((context) => ![undefined, false].includes(context?.[field] as undefined));
  return [
    ...ignoredSecurity.filter(isAsked),
    ...(containers.some(({ resources }) => Object.keys(resources?.limits ?? {}).length > 0)
      ? ['resources.limits']
      : []),
    ...(containers.some(({ volumeMounts = [] }) => volumeMounts.some(isReadOnly)) ? ['volumeMounts.readOnly'] : []),
    ...(spec.hostUsers === false ? ['hostUsers'] : []),
  ];
}
