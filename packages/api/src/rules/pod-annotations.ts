/** The annotations that have a meaning on pods and pod templates. */
import { equalJson } from '../equality.ts';
import { fieldForbidden, fieldInvalid, type FieldError } from '../field-error.ts';
import { isJsonObject } from '../json.ts';
import type { Container, Pod, PodSpec, PodTemplateSpec } from '../object.ts';
import { allContainers } from '../pod-containers.ts';
import { mirrorAnnotation } from '../pod-references.ts';
import { containersWithPaths } from './container-paths.ts';
import { descendingPath } from './file-paths.ts';
import { validateAppArmorProfile, type SecurityProfile } from './security-context.ts';

type Annotations = Readonly<Record<string, string>>;

const deletionCostKey = 'controller.kubernetes.io/pod-deletion-cost';
const tolerationsKey = 'scheduler.alpha.kubernetes.io/tolerations';
export const podSeccompKey = 'seccomp.security.alpha.kubernetes.io/pod';
export const seccompPrefix = 'container.seccomp.security.alpha.kubernetes.io/';
export const appArmorPrefix = 'container.apparmor.security.beta.kubernetes.io/';
const localhostPrefix = 'localhost/';

/** The profile that the value of an AppArmor annotation stands for; undefined if it is malformed. */
function profileOf(value: string): SecurityProfile | undefined {
  if (value === 'unconfined') return { type: 'Unconfined' };
  if (value === 'runtime/default') return { type: 'RuntimeDefault' };
  if (!value.startsWith(localhostPrefix)) return undefined;
  return { type: 'Localhost', localhostProfile: value.slice(localhostPrefix.length) };
}

const seccompProfileOf = (value: string): SecurityProfile | undefined =>
  profileOf(value === 'docker/default' ? 'runtime/default' : value);

export function validatePodAnnotations(path: string, { metadata, spec }: PodTemplateSpec): FieldError[] {
  if (metadata?.annotations === undefined) return [];
  const names = new Set(allContainers(spec).map(({ name }) => name));
  return Object.entries(metadata.annotations).flatMap(([key, value]) => {
    const at = `${path}[${key}]`;
    if (key === mirrorAnnotation && (spec?.nodeName ?? '') === '')
      return [fieldInvalid(at, value, 'must set spec.nodeName if mirror pod annotation is set')];
    if (key === deletionCostKey && !isInt32(value)) return [fieldInvalid(at, value, 'must be a 32bit integer')];
    if (key === tolerationsKey && value !== '' && !isJsonList(value))
      return [fieldInvalid(path, key, 'must be a JSON list of tolerations')];
    if (key === podSeccompKey || key.startsWith(seccompPrefix)) {
      const profile = seccompProfileOf(value);
      return profile === undefined
        ? [fieldInvalid(`${path}.${key}`, value, 'must be a valid seccomp profile')]
        : descendingPath(`${path}.${key}`, profile.localhostProfile ?? '');
    }
    if (!key.startsWith(appArmorPrefix)) return [];
    const name = key.slice(appArmorPrefix.length);
    const errors = names.has(name) ? [] : [fieldInvalid(at, name, 'container not found')];
    if (value !== '' && profileOf(value) === undefined)
      errors.push(fieldInvalid(at, value, `invalid AppArmor profile name: ${JSON.stringify(value)}`));
    return errors;
  });
}

const isInt32 = (text: string): boolean =>
  /^(?:0|[1-9]\d*|-\d+)$/u.test(text) && Number(text) >= -(2 ** 31) && Number(text) < 2 ** 31;

function isJsonList(text: string): boolean {
  try {
    const value: unknown = JSON.parse(text);
    return value === null || (Array.isArray(value) && value.every(isJsonObject));
  } catch {
    return false;
  }
}

/** A seccomp or AppArmor profile that is set by both an annotation and a field must be the same. `path` is that of the spec. */
export function validateProfilesMatch(path: string, { metadata, spec }: PodTemplateSpec): FieldError[] {
  const annotations: Annotations | undefined = metadata?.annotations;
  if (annotations === undefined || spec === undefined) return [];
  const check = (kind: 'seccomp' | 'apparmor', at: string, key: string, field?: SecurityProfile): FieldError[] => {
    const value = annotations[key];
    if (value === undefined || field === undefined) return [];
    const annotated = kind === 'seccomp' ? seccompProfileOf(value) : profileOf(value);
    if (annotated?.type !== field.type)
      return [fieldForbidden(`${at}.type`, `${kind} type in annotation and field must match`)];
    if (field.type !== 'Localhost' || annotated.localhostProfile === field.localhostProfile) return [];
    return [fieldForbidden(`${at}.localhostProfile`, `${kind} profile in annotation and field must match`)];
  };
  const ofPod = spec.securityContext ?? {};
  return [
    ...check('seccomp', `${path}.securityContext.seccompProfile`, podSeccompKey, ofPod.seccompProfile),
    ...containersWithPaths(spec, path).flatMap(([at, { name, securityContext: own = {} }]) => [
      ...check('seccomp', `${at}.securityContext.seccompProfile`, seccompPrefix + name, own.seccompProfile),
      ...check(
        'apparmor',
        `${at}.securityContext.appArmorProfile`,
        appArmorPrefix + name,
        own.appArmorProfile ?? ofPod.appArmorProfile,
      ),
    ]),
  ];
}

/** A container's effective AppArmor profile: its own field, or else its annotation, or else the pod's field. */
export function appArmorProfileOf(
  { metadata, spec }: Pod,
  { name, securityContext }: Container,
): SecurityProfile | undefined {
  return (
    securityContext?.appArmorProfile ??
    profileOf(metadata.annotations?.[appArmorPrefix + name] ?? '') ??
    spec?.securityContext?.appArmorProfile
  );
}

/** Copies a new pod's AppArmor annotations to its containers' `appArmorProfile` fields. */
export function copyAppArmorAnnotations(spec: PodSpec, annotations: Annotations | undefined): void {
  if (annotations === undefined || spec.os?.name === 'windows') return;
  for (const container of allContainers(spec)) {
    const profile = profileOf(annotations[appArmorPrefix + container.name] ?? '');
    if (profile === undefined || validateAppArmorProfile('', profile).length > 0) continue;
    if (equalJson(profile, spec.securityContext?.appArmorProfile)) continue;
    (container.securityContext ??= {}).appArmorProfile ??= profile;
  }
}

/** The AppArmor and mirror pod annotations are immutable. */
export function validatePodAnnotationsUpdate(pod: Pod, old: Pod): FieldError[] {
  const [now = {}, before = {}] = [pod.metadata.annotations, old.metadata.annotations];
  return Object.keys({ ...before, ...now }).flatMap((key) => {
    if (now[key] === before[key] || (key !== mirrorAnnotation && !key.startsWith(appArmorPrefix))) return [];
    const change = before[key] === undefined ? 'add' : 'remove or update';
    const subject = key === mirrorAnnotation ? 'mirror pod annotation' : 'AppArmor annotations';
    return [fieldForbidden(`metadata.annotations[${key}]`, `may not ${change} ${subject}`)];
  });
}
