import { fieldForbidden, fieldTooLong, fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { Pod, PodSpec, PodTemplateSpec } from '../object.ts';
import { isMirrorPod } from '../pod-references.ts';
import { pushAll } from '../push-all.ts';
import { containersWithPaths } from './container-paths.ts';
import { validateContainers } from './containers.ts';
import {
  dnsLabel,
  dnsSubdomain,
  eachOf,
  labelName,
  labelsOf,
  oneOf,
  optionalOneOf,
  required,
  unique,
} from './field-rules.ts';
import { ipAddress } from './ip-rules.ts';
import { validateAnnotations } from './metadata.ts';
import { validatePodAnnotations, validateProfilesMatch } from './pod-annotations.ts';
import { validateHostProcess, validateOs } from './pod-os.ts';
import { validatePodLevelResources, validatePodResourceClaims } from './pod-resources.ts';
import { validateResourceRequirements } from './resource-requirements.ts';
import { validateAffinity, validateTolerations, validateTopologySpread } from './scheduling.ts';
import { validatePodSecurityContext } from './security-context.ts';
import { validateVolumes, validateVolumesOfPod } from './volumes.ts';

const ACTIVE_DEADLINE_SECONDS_MAX = 2_147_483_647;
const DNS_NAMESERVERS_MAX = 3;
const DNS_SEARCHES_MAX = 32;
const DNS_SEARCH_LIST_LENGTH_MAX = 2048;
const DNS_NAME_LENGTH_MAX = 253;
const HOSTNAME_LENGTH_MAX = 64;
/** Unlike a DNS subdomain's, a label of a search domain may contain underscores, and start with one. */
const searchLabel = '_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?';
const searchFormat = String.raw`${searchLabel}(\.${searchLabel})*`;
const searchPattern = new RegExp(`^${searchFormat}$`, 'u');
const restartPolicies = ['Always', 'OnFailure', 'Never'];
const dnsPolicies = ['ClusterFirstWithHostNet', 'ClusterFirst', 'Default', 'None'];

/** Validates the annotations and spec of a pod that is being created. */
export function validateNewPod(pod: Pod): FieldError[] {
  const { ephemeralContainers = [], schedulingGates = [], nodeName = '' } = pod.spec ?? {};
  const errors = [...validatePod(pod), ...validateProfilesMatch('spec', pod)];
  if (ephemeralContainers.length > 0)
    errors.push(fieldForbidden('spec.ephemeralContainers', 'cannot be set on create'));
  if (nodeName !== '' && schedulingGates.length > 0)
    errors.push(fieldForbidden('spec.nodeName', 'cannot be set until all schedulingGates have been cleared'));
  return errors;
}

/** Validates a pod's annotations and spec, on create and on update. */
export function validatePod(pod: Pod): FieldError[] {
  const { spec } = pod;
  const errors = [
    ...validatePodAnnotations('metadata.annotations', pod),
    ...validatePodSpec(spec, 'spec'),
    ...validateVolumesOfPod(pod),
  ];
  if (spec === undefined) return errors;
  for (const [at, { image = '' }] of containersWithPaths(spec, 'spec'))
    if (image.trim() !== image)
      errors.push(fieldInvalid(`${at}.image`, image, 'must not have leading or trailing whitespace'));
  if (isMirrorPod(pod) && (spec.resourceClaims ?? []).length > 0)
    errors.push(fieldForbidden('spec.resourceClaims', 'static pods do not support ResourceClaims'));
  return errors;
}

/** Validates the spec of a pod or pod template. */
function validatePodSpec(spec: PodSpec | undefined, path: string): FieldError[] {
  if (spec === undefined) return [fieldRequired(`${path}.containers`)];
  const volumes = new Map(spec.volumes?.map((volume) => [volume.name, volume]));
  const claims = new Set(spec.resourceClaims?.map(({ name }) => name));
  return [
    ...validateVolumes(`${path}.volumes`, spec.volumes ?? []),
    ...validatePodResourceClaims(`${path}.resourceClaims`, spec.resourceClaims),
    ...validateContainers({ spec, volumes, claims, path }),
    ...validatePodLevelResources(spec, path),
    ...oneOf(`${path}.restartPolicy`, spec.restartPolicy, restartPolicies),
    ...oneOf(`${path}.dnsPolicy`, spec.dnsPolicy, dnsPolicies),
    ...labelsOf(`${path}.nodeSelector`, spec.nodeSelector),
    ...validatePodSecurityContext(`${path}.securityContext`, spec),
    ...validateAffinity(`${path}.affinity`, spec.affinity),
    ...validateDnsConfig(`${path}.dnsConfig`, spec),
    ...(spec.readinessGates ?? []).flatMap(({ conditionType }, i) =>
      labelName(`${path}.readinessGates[${i}].conditionType`, conditionType),
    ),
    ...validateTopologySpread(`${path}.topologySpreadConstraints`, spec.topologySpreadConstraints),
    ...validateNames(spec, path),
    ...validateDeadlines(spec, path),
    ...validateTolerations(`${path}.tolerations`, spec.tolerations),
    ...validateHostAliases(`${path}.hostAliases`, spec.hostAliases),
    ...optionalOneOf(`${path}.preemptionPolicy`, spec.preemptionPolicy, ['PreemptLowerPriority', 'Never']),
    ...(spec.overhead === undefined ? [] : validateResourceRequirements(`${path}.overhead`, { limits: spec.overhead })),
    ...validateSchedulingGates(`${path}.schedulingGates`, spec.schedulingGates),
    ...validateHostnameOverride(`${path}.hostnameOverride`, spec),
    ...validateOs(spec, path),
    ...validateHostProcess(spec, path),
    ...validateHostUsers(spec, path),
  ];
}

/**
 * A pod with `hostUsers: false` cannot use host namespaces or volume devices. `HostPID` and `HostIPC` are upstream's spelling.
 */
function validateHostUsers(spec: PodSpec, path: string): FieldError[] {
  if (spec.hostUsers !== false) return [];
  const fields = [
    ...(spec.hostNetwork === true ? [`${path}.hostNetwork`] : []),
    ...(spec.hostPID === true ? [`${path}.HostPID`] : []),
    ...(spec.hostIPC === true ? [`${path}.HostIPC`] : []),
    ...containersWithPaths(spec, path).flatMap(([at, { volumeDevices = [] }]) =>
      volumeDevices.length > 0 ? [`${at}.volumeDevices`] : [],
    ),
  ];
  return fields.map((field) => fieldForbidden(field, 'when `hostUsers` is false'));
}

export function validatePodTemplate(template: PodTemplateSpec | undefined, path: string): FieldError[] {
  if (template === undefined) return [fieldRequired(path)];
  const { labels, annotations } = template.metadata ?? {};
  return [
    ...labelsOf(`${path}.labels`, labels),
    ...validateAnnotations(annotations, `${path}.annotations`),
    ...validatePodAnnotations(`${path}.annotations`, template),
    ...validatePodSpec(template.spec, `${path}.spec`),
    ...validateProfilesMatch(`${path}.spec`, template),
    ...((template.spec?.ephemeralContainers ?? []).length > 0
      ? [fieldForbidden(`${path}.spec.ephemeralContainers`, 'ephemeral containers not allowed in pod template')]
      : []),
  ];
}

function validateNames(spec: PodSpec, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const check = (field: keyof PodSpec, rule: (path: string, value: string) => FieldError[]): void => {
    const value = spec[field];
    if (typeof value === 'string' && value !== '') pushAll(errors, rule(`${path}.${field}`, value));
  };
  check('serviceAccountName', dnsSubdomain);
  check('nodeName', dnsSubdomain);
  check('hostname', dnsLabel);
  check('subdomain', dnsLabel);
  check('priorityClassName', dnsSubdomain);
  if (spec.runtimeClassName !== undefined)
    pushAll(errors, dnsSubdomain(`${path}.runtimeClassName`, spec.runtimeClassName));
  return errors;
}

function validateSchedulingGates(path: string, gates: PodSpec['schedulingGates'] = []): FieldError[] {
  const names = new Set<string>();
  return eachOf(path, gates, (at, { name }) => [...labelName(at, name), ...unique(at, name, names)]);
}

function validateHostnameOverride(path: string, spec: PodSpec): FieldError[] {
  const { hostnameOverride: name } = spec;
  if (name === undefined) return [];
  return [
    ...(['setHostnameAsFQDN', 'hostNetwork'] as const)
      .filter((field) => spec[field] === true)
      .map((field) => fieldForbidden(path, `may not be specified when ${field} is true`)),
    ...(name.length > HOSTNAME_LENGTH_MAX ? [fieldTooLong(path, HOSTNAME_LENGTH_MAX)] : []),
    ...dnsSubdomain(path, name),
  ];
}

function validateDeadlines(spec: PodSpec, path: string): FieldError[] {
  const { activeDeadlineSeconds: seconds } = spec;
  const errors: FieldError[] = [];
  if (seconds !== undefined && (seconds < 1 || seconds > ACTIVE_DEADLINE_SECONDS_MAX))
    errors.push(
      fieldInvalid(
        `${path}.activeDeadlineSeconds`,
        seconds,
        `must be between 1 and ${ACTIVE_DEADLINE_SECONDS_MAX}, inclusive`,
      ),
    );
  return errors;
}

function validateDnsConfig(path: string, { dnsPolicy, dnsConfig }: PodSpec): FieldError[] {
  const errors: FieldError[] = [];
  const nameservers = dnsConfig?.nameservers ?? [];
  if (dnsPolicy === 'None') {
    if (dnsConfig === undefined) return [fieldRequired(path, 'must provide `dnsConfig` when `dnsPolicy` is None')];
    if (nameservers.length === 0)
      return [
        fieldRequired(`${path}.nameservers`, 'must provide at least one DNS nameserver when `dnsPolicy` is None'),
      ];
  }
  if (dnsConfig === undefined) return errors;
  if (nameservers.length > DNS_NAMESERVERS_MAX)
    errors.push(
      fieldInvalid(`${path}.nameservers`, nameservers, `must not have more than ${DNS_NAMESERVERS_MAX} nameservers`),
    );
  for (const [i, address] of nameservers.entries()) pushAll(errors, ipAddress(`${path}.nameservers[${i}]`, address));
  const searches = dnsConfig.searches ?? [];
  if (searches.length > DNS_SEARCHES_MAX)
    errors.push(fieldInvalid(`${path}.searches`, searches, `must not have more than ${DNS_SEARCHES_MAX} search paths`));
  if (searches.join(' ').length > DNS_SEARCH_LIST_LENGTH_MAX)
    errors.push(
      fieldInvalid(
        `${path}.searches`,
        searches,
        `must not have more than ${DNS_SEARCH_LIST_LENGTH_MAX} characters (including spaces) in the search list`,
      ),
    );
  for (const [i, search] of searches.entries()) pushAll(errors, validateSearchDomain(`${path}.searches[${i}]`, search));
  for (const [i, { name }] of (dnsConfig.options ?? []).entries())
    pushAll(errors, required(`${path}.options[${i}]`, name, 'must not be empty'));
  return errors;
}

function validateSearchDomain(path: string, search: string): FieldError[] {
  if (search === '.') return [];
  const name = search.replace(/\.$/u, '');
  if (name.length > DNS_NAME_LENGTH_MAX)
    return [fieldInvalid(path, name, `must be no more than ${DNS_NAME_LENGTH_MAX} characters`)];
  if (searchPattern.test(name)) return [];
  const detail = `a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '${searchFormat}')`;
  return [fieldInvalid(path, name, detail)];
}

function validateHostAliases(path: string, aliases: PodSpec['hostAliases']): FieldError[] {
  return (aliases ?? []).flatMap(({ ip, hostnames = [] }, i) => [
    ...ipAddress(`${path}[${i}].ip`, ip ?? ''),
    ...hostnames.flatMap((name, j) => dnsSubdomain(`${path}[${i}].hostnames[${j}]`, name)),
  ]);
}
