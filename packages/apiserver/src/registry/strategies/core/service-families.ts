/** The dual-stack fields of a Service: `clusterIPs`, `ipFamilies` and `ipFamilyPolicy` (KEP-563). */
import {
  familyOf,
  fieldInvalid,
  ipFamilyNames,
  isHeadless,
  pushAll,
  semanticDeepEqual,
  type FieldError,
  type IpFamilyName,
  type Service,
} from '@naru/api';
import { duplicates, eachOf, ipAddress, optionalOneOf } from '@naru/api/rules';
import { withoutOldErrors } from '../../old-errors.ts';
import { needsClusterIp } from './service-fields.ts';

type ServiceSpec = NonNullable<Service['spec']>;

const policies = ['PreferDualStack', 'RequireDualStack', 'SingleStack'];
const IMMUTABLE = 'may not change once set';
/** The lists with one element for each family, and an element's name in messages. */
const lists = [
  ['clusterIPs', 'cluster IP'],
  ['ipFamilies', 'IP family'],
] as const;

const invalidPolicy = ({ ipFamilyPolicy }: ServiceSpec, detail: string): FieldError =>
  fieldInvalid('spec.ipFamilyPolicy', ipFamilyPolicy, detail);

/** Users manage the endpoints of such a Service, so it may have families that the cluster lacks. */
const isUnmanaged = (spec: ServiceSpec): boolean => isHeadless(spec) && Object.keys(spec.selector ?? {}).length === 0;

/** A PreferDualStack Service keeps its families when the cluster gains or loses one, until an update touches them. */
function keepsPreference(spec: ServiceSpec, old: ServiceSpec): boolean {
  return (
    spec.type === old.type &&
    [spec, old].every(({ ipFamilyPolicy }) => ipFamilyPolicy === 'PreferDualStack') &&
    lists.every(([field]) => semanticDeepEqual(spec[field], old[field]))
  );
}

/**
 * Completes the policy and the families. The object is invalid if errors are returned.
 * @param configured the cluster's families, the primary one first
 */
export function initIpFamilies(
  spec: ServiceSpec,
  old: ServiceSpec | undefined,
  configured: readonly IpFamilyName[],
): FieldError[] {
  if (!needsClusterIp(spec) || (old !== undefined && keepsPreference(spec, old))) return [];
  spec.ipFamilyPolicy ??= old?.ipFamilyPolicy ?? (isUnmanaged(spec) ? 'RequireDualStack' : 'SingleStack');
  const malformed = validateIpFamilies(spec);
  // A stored Service with malformed families must remain deletable, which may need an update.
  if (malformed.length > 0)
    return withoutOldErrors(malformed, () => (old === undefined ? [] : validateIpFamilies(old)));
  const conflicts = [...applyPolicy(spec, old), ...inferFamilies(spec, configured)];
  if (conflicts.length > 0) return conflicts;
  const missing = isUnmanaged(spec) ? [] : validateConfigured(spec, configured);
  if (missing.length > 0) return missing;
  const chosen = spec.ipFamilies ?? [];
  const available = [...configured, ...(isUnmanaged(spec) ? ipFamilyNames : [])];
  spec.ipFamilies = [...new Set([...chosen, ...available])].slice(0, spec.ipFamilyPolicy === 'SingleStack' ? 1 : 2);
  return [];
}

/** Only the policy SingleStack releases the secondary family, and it does so by itself. */
function applyPolicy(spec: ServiceSpec, old: ServiceSpec | undefined): FieldError[] {
  return lists.flatMap(([field, element]) => {
    const [now = [], before = []] = [spec[field], old?.[field]];
    if (spec.ipFamilyPolicy !== 'SingleStack')
      return now.length > 0 && now.length < before.length
        ? [invalidPolicy(spec, `must be 'SingleStack' to release the secondary ${element}`)]
        : [];
    if (now.length < 2) return [];
    if (semanticDeepEqual(now, before)) {
      spec[field] = now.slice(0, 1);
      return [];
    }
    const elements = field === 'clusterIPs' ? 'cluster IPs' : 'IP families';
    return [
      invalidPolicy(spec, `must be 'RequireDualStack' or 'PreferDualStack' when multiple ${elements} are specified`),
    ];
  });
}

function inferFamilies(spec: ServiceSpec, configured: readonly IpFamilyName[]): FieldError[] {
  if (isHeadless(spec)) return [];
  return (spec.clusterIPs ?? []).flatMap((address, i) => {
    const [family, chosen = []] = [familyOf(address), spec.ipFamilies];
    if (i < chosen.length) return [];
    if (!configured.includes(family))
      return [fieldInvalid(`spec.clusterIPs[${i}]`, spec.clusterIPs, `${family} is not configured on this cluster`)];
    spec.ipFamilies = [...chosen, family];
    return [];
  });
}

function validateConfigured(spec: ServiceSpec, configured: readonly string[]): FieldError[] {
  const lacksSecond = spec.ipFamilyPolicy === 'RequireDualStack' && configured.length < 2;
  return [
    ...(lacksSecond ? [invalidPolicy(spec, 'this cluster is not configured for dual-stack services')] : []),
    ...eachOf('spec.ipFamilies', spec.ipFamilies, (path, family) =>
      configured.includes(family) ? [] : [fieldInvalid(path, family, 'not configured on this cluster')],
    ),
  ];
}

/** The rules that depend neither on the cluster nor on the stored Service. */
export function validateIpFamilies(spec: ServiceSpec): FieldError[] {
  if (!needsClusterIp(spec)) return [];
  const { clusterIP = '', clusterIPs = [], ipFamilies = [] } = spec;
  const invalidList = (isInvalid: boolean, detail: string): FieldError[] =>
    isInvalid ? [fieldInvalid('spec.clusterIPs', clusterIPs, detail)] : [];
  const malformed = eachOf('spec.clusterIPs', clusterIPs, (path, address) =>
    path.endsWith('[0]') && address === 'None'
      ? invalidList(clusterIPs.length > 1, "'None' must be the first and only value")
      : ipAddress(path, address),
  );
  const errors = [
    ...invalidList(
      clusterIPs.length > 0 && clusterIPs[0] !== clusterIP,
      clusterIP === '' ? 'must be empty when `clusterIP` is not specified' : 'first value must match `clusterIP`',
    ),
    ...eachOf('spec.ipFamilies', ipFamilies, (path, family) => optionalOneOf(path, family, ipFamilyNames)),
    ...duplicates('spec.ipFamilies', ipFamilies),
    ...optionalOneOf('spec.ipFamilyPolicy', spec.ipFamilyPolicy, policies),
    ...malformed,
    ...invalidList(clusterIPs.length > 2, 'may only hold up to 2 values'),
  ];
  if (malformed.length > 0 || isHeadless(spec)) return errors;
  const isOneFamily = clusterIPs.length > 1 && new Set(clusterIPs.map(familyOf)).size === 1;
  pushAll(errors, invalidList(isOneFamily, 'may specify no more than one IP for each IP family'));
  for (const [i, address] of clusterIPs.entries()) {
    const family = ipFamilyNames.find((each) => each === ipFamilies[i]);
    if (family !== undefined && family !== familyOf(address))
      errors.push(
        fieldInvalid(
          `spec.clusterIPs[${i}]`,
          address,
          `expected an ${family} value as indicated by \`ipFamilies[${i}]\``,
        ),
      );
  }
  return errors;
}

/** An update may add or release the secondary family, but cannot replace an address or a family. */
export function validateIpFamiliesUpdate(spec: ServiceSpec, old: ServiceSpec): FieldError[] {
  if (!needsClusterIp(spec) || !needsClusterIp(old)) return [];
  const changed = (field: 'clusterIPs' | 'ipFamilies'): readonly number[] => {
    const [now = [], before = []] = [spec[field], old[field]];
    const kept = now.length === before.length ? before : before.slice(0, 1);
    return [...kept.keys()].filter((i) => now[i] !== kept[i]);
  };
  // The families of a headless Service are not allocated, so they may change.
  const families = isHeadless(spec) || isHeadless(old) ? [] : changed('ipFamilies');
  const shown = spec.ipFamilies?.length === old.ipFamilies?.length ? spec.ipFamilies : spec.clusterIPs;
  return [
    ...changed('clusterIPs').map((i) => fieldInvalid(`spec.clusterIPs[${i}]`, spec.clusterIPs, IMMUTABLE)),
    ...families.slice(0, 1).map(() => fieldInvalid('spec.ipFamilies[0]', shown, IMMUTABLE)),
  ];
}
