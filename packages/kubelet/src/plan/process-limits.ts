/** What a pod asks for that only a runtime which isolates containers can give. */
import { initAndRegularContainers, type Container, type Pod } from '@naru/api';

type VolumeMount = NonNullable<Container['volumeMounts']>[number];
import { specOf } from './pod-spec.ts';

/** Fields of a securityContext that name users, rights and walls; what a pod has by default anyway is left out. */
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

/** Each pod has its token so, without having asked for it. */
const isReadOnly = ({ readOnly, mountPath }: VolumeMount): boolean =>
  readOnly === true && !mountPath.startsWith('/var/run/secrets/kubernetes.io/');

/** The fields of a pod that mean nothing where containers are processes of the node's user, by their names; each once. */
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
