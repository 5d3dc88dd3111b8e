/** Validation of updates of `pods/status`. */
import {
  fieldRequired,
  finalTerminationsOf,
  initAndRegularContainers,
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  parseIp,
  pushAll,
  type ContainerStatus,
  type FieldError,
  type Pod,
  type PodStatus,
} from '@naru/api';
import {
  dnsLabel,
  dnsSubdomain,
  eachOf,
  immutable,
  ipAddress,
  labelName,
  unique,
  validatePodAnnotations,
  validatePodAnnotationsUpdate,
} from '@naru/api/rules';

type ExtendedResourceClaim = NonNullable<PodStatus['extendedResourceClaimStatus']>;

const ID_MAX = 2_147_483_647;
const healths = ['Healthy', 'Unhealthy', 'Unknown'];
export const statusLists = ['initContainerStatuses', 'containerStatuses', 'ephemeralContainerStatuses'] as const;

/** Makes `podIP` the first of `podIPs`. If they disagree, `podIP` wins, since old clients write only that field. */
export function syncPodIPs(status: PodStatus): void {
  const { podIP = '', podIPs: [first] = [] } = status;
  if (podIP !== '' && podIP !== first?.ip) status.podIPs = [{ ip: podIP }];
  else if ((first?.ip ?? '') !== '') status.podIP = first?.ip ?? '';
}

export function validatePodStatusUpdate(pod: Pod, old: Pod): FieldError[] {
  const { qosClass = '', nominatedNodeName = '' } = pod.status ?? {};
  const errors = [
    ...validatePodAnnotationsUpdate(pod, old),
    ...validateStatus(pod),
    ...immutable('status.qosClass', qosClass, old.status?.qosClass ?? qosClass),
    ...validateTransitions(pod, old),
  ];
  if (nominatedNodeName !== '' && nominatedNodeName !== old.status?.nominatedNodeName) {
    const path = 'status.nominatedNodeName';
    pushAll(errors, dnsSubdomain(path, nominatedNodeName));
    if ((old.spec?.nodeName ?? '') !== '')
      errors.push(fieldForbidden(path, 'may not be set on pods that are already bound to a node'));
  }
  return errors;
}

function validateStatus(pod: Pod): FieldError[] {
  // A stored pod, which is validated for ratcheting, may have only `podIP`.
  const status = { ...pod.status };
  syncPodIPs(status);
  const { conditions = [], podIPs = [], hostIPs = [], hostIP = '' } = status;
  const errors = [
    ...validatePodAnnotations('metadata.annotations', pod),
    ...conditions.flatMap(({ type, observedGeneration }, i) => [
      ...labelName(`status.conditions[${i}].type`, type),
      ...validateGeneration(`status.conditions[${i}].observedGeneration`, observedGeneration),
    ]),
    ...validateGeneration('status.observedGeneration', status.observedGeneration),
    ...validateClaimStatuses(pod),
    ...validateExtendedResourceClaim(pod),
    ...validateIPs('status.podIPs', podIPs),
    ...validateIPs('status.hostIPs', hostIPs),
    ...statusLists.flatMap((list) =>
      (status[list] ?? []).flatMap((each, i) => [
        ...validateUser(`status.${list}[${i}].user.linux`, each, pod),
        ...validateResourcesStatus(`status.${list}[${i}].allocatedResourcesStatus`, each, pod),
      ]),
    ),
  ];
  const first = hostIPs[0]?.ip ?? '';
  if (hostIPs.length > 0 && first !== hostIP)
    errors.push(fieldInvalid('status.hostIPs[0].ip', first, 'must be equal to `hostIP`'));
  return errors;
}

function validateGeneration(path: string, generation = 0): FieldError[] {
  return generation < 0 ? [fieldInvalid(path, generation, 'must be a non-negative integer')] : [];
}

function validateIPs(path: string, ips: readonly { readonly ip?: string }[]): FieldError[] {
  const errors = ips.flatMap(({ ip = '' }, i) => ipAddress(`${path}[${i}]`, ip));
  if (ips.length > 1 && new Set(ips.map(({ ip = '' }) => parseIp(ip)?.family)).size < ips.length)
    errors.push(fieldInvalid(path, ips, 'may specify no more than one IP for each IP family'));
  return errors;
}

/** A container that has terminated for good stays terminated. */
function validateTransitions(pod: Pod, old: Pod): FieldError[] {
  return statusLists.flatMap((list) => {
    const before = old.status?.[list] ?? [];
    if (before.every(({ state }) => state?.terminated === undefined)) return [];
    const isFinal = finalTerminationsOf(old.spec);
    const byName = Map.groupBy(pod.status?.[list] ?? [], ({ name }) => name);
    return before.flatMap(({ name, state }, i) => {
      if (state?.terminated === undefined) return [];
      const now = byName.get(name)?.[0];
      if (now === undefined || now.state?.terminated !== undefined) return [];
      if (!isFinal(name, state.terminated.exitCode)) return [];
      return [fieldForbidden(`status.${list}[${i}].state`, 'may not be transitioned to non-terminated state')];
    });
  });
}

function validateClaimStatuses({ spec, status }: Pod): FieldError[] {
  if (status?.resourceClaimStatuses === undefined) return [];
  const claims = new Set(spec?.resourceClaims?.map(({ name }) => name));
  const seen = new Set<string>();
  return eachOf('status.resourceClaimStatuses', status.resourceClaimStatuses, (at, { name, resourceClaimName }) => {
    const errors = resourceClaimName === undefined ? [] : dnsSubdomain(`${at}.resourceClaimName`, resourceClaimName);
    if (!claims.has(name))
      errors.push(fieldInvalid(`${at}.name`, name, 'must match the name of an entry in `spec.resourceClaims`'));
    pushAll(errors, unique(`${at}.name`, name, seen));
    return errors;
  });
}

function validateExtendedResourceClaim({ spec, status }: Pod): FieldError[] {
  if (status?.extendedResourceClaimStatus === undefined) return [];
  const path = 'status.extendedResourceClaimStatus';
  const { requestMappings = [], resourceClaimName } =
    status.extendedResourceClaimStatus as Partial<ExtendedResourceClaim>;
  const errors = dnsSubdomain(`${path}.resourceClaimName`, resourceClaimName ?? '');
  if (requestMappings.length === 0)
    errors.push(fieldRequired(`${path}.requestMappings`, 'at least one request mapping is required'));
  const containers = new Map(initAndRegularContainers(spec).map((each) => [each.name, each]));
  const seen = new Set<string>();
  for (const [i, { containerName, resourceName, requestName }] of requestMappings.entries()) {
    const at = `${path}.requestMappings[${i}]`;
    const container = containers.get(containerName);
    if (container === undefined)
      errors.push(
        fieldInvalid(
          `${at}.containerName`,
          containerName,
          'must match the name of an entry in spec.initContainers.name or spec.containers.name',
        ),
      );
    else if (!Object.hasOwn(container.resources?.requests ?? {}, resourceName))
      errors.push(
        fieldInvalid(
          `${at}.resourceName`,
          resourceName,
          'must match the extended resource name of an entry in the requests of the container',
        ),
      );
    pushAll(errors, dnsLabel(`${at}.requestName`, requestName));
    const key = `${containerName}/${resourceName}/${requestName}`;
    pushAll(errors, unique(at, key, seen));
  }
  return errors;
}

function validateUser(path: string, { user }: ContainerStatus, { spec }: Pod): FieldError[] {
  if (user?.linux === undefined) return [];
  if (spec?.os?.name === 'windows') return [fieldForbidden(path, 'cannot be set for a windows pod')];
  const { uid, gid, supplementalGroups = [] } = user.linux;
  const ids = [
    ['uid', uid, 2 ** 32 - 1],
    ['gid', gid, ID_MAX],
    ...supplementalGroups.map((id, i) => [`supplementalGroups[${i}]`, id, ID_MAX] as const),
  ] as const;
  return ids
    .filter(([, id, max]) => id < 0 || id > max)
    .map(([field, id, max]) => fieldInvalid(`${path}.${field}`, id, `must be between 0 and ${max}, inclusive`));
}

/** Device health may be reported only for the container's own resources and claims. */
function validateResourcesStatus(path: string, status: ContainerStatus, { spec }: Pod): FieldError[] {
  if (status.allocatedResourcesStatus === undefined) return [];
  if (path.startsWith('status.ephemeral')) return [fieldForbidden(path, 'must not be specified in container status')];
  const container = initAndRegularContainers(spec).find(({ name }) => name === status.name);
  const { requests = {}, claims = [] } = container?.resources ?? {};
  const known = new Set([
    ...Object.keys(requests),
    ...claims.map(({ name, request = '' }) => `claim:${name}${request === '' ? '' : `/${request}`}`),
  ]);
  return status.allocatedResourcesStatus.flatMap(({ name, resources = [] }, i) => {
    const errors: FieldError[] = [];
    if (container !== undefined && !known.has(name))
      errors.push(fieldInvalid(`${path}[${i}].name`, name, "must match one of the container's resource requests"));
    const ids = new Set<string>();
    for (const [j, { resourceID, health = '' }] of resources.entries()) {
      const at = `${path}[${i}].resources[${j}]`;
      if (!healths.includes(health)) errors.push(fieldNotSupported(`${at}.health`, health, healths));
      pushAll(errors, unique(`${at}.resourceID`, resourceID, ids));
    }
    return errors;
  });
}
