/** Names and kernel namespaces of sysctls (k8s.io/component-helpers/node/util/sysctl). */
import { fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { PodSpec } from '../object.ts';
import { unique } from './field-rules.ts';

const NAME_LENGTH_MAX = 253;
const segment = '[a-z0-9]([-_a-z0-9]*[a-z0-9])?';
const nameFormat = String.raw`^(${segment}[\./])*${segment}$`;
const namePattern = new RegExp(nameFormat, 'u');
const ipcSysctls = /^(?:kernel\.(?:sem|msg(?:max|mnb|mni)?|shm(?:all|max|mni|_rmid_forced)?)$|fs\.mqueue\.)/u;

export const isSysctlName = (name: string): boolean => name.length <= NAME_LENGTH_MAX && namePattern.test(name);

/** The name with dots as separators. If its first separator is a slash, dots and slashes are swapped, as in sysctl.d(5). */
export function dottedSysctl(name: string): string {
  return /^[^./]*\//u.test(name) ? name.replaceAll(/[./]/gu, (each) => (each === '.' ? '/' : '.')) : name;
}

/** The kernel namespace that isolates a sysctl, or all sysctls with this prefix; undefined if none is known to. */
export function sysctlNamespace(name: string): 'Net' | 'IPC' | undefined {
  const dotted = dottedSysctl(name);
  if (dotted.startsWith('net.')) return 'Net';
  return ipcSysctls.test(dotted) ? 'IPC' : undefined;
}

/** The namespace of a sysctl if the pod shares it with the host, so that setting the sysctl would change the host. */
export function hostNamespaceOf(name: string, { hostNetwork, hostIPC }: PodSpec): 'Net' | 'IPC' | undefined {
  const namespace = sysctlNamespace(name);
  return (namespace === 'Net' ? hostNetwork : hostIPC) === true ? namespace : undefined;
}

export function validateSysctls(path: string, spec: PodSpec): FieldError[] {
  const names = new Set<string>();
  return (spec.securityContext?.sysctls ?? []).flatMap(({ name }, i) => {
    const at = `${path}[${i}].name`;
    if (name === '') return [fieldRequired(at)];
    if (!isSysctlName(name))
      return [fieldInvalid(at, name, `must have at most ${NAME_LENGTH_MAX} characters and match regex ${nameFormat}`)];
    const errors = unique(at, name, names);
    const shared = hostNamespaceOf(name, spec);
    if (shared !== undefined)
      errors.push(
        fieldInvalid(at, name, `may not be specified when '${shared === 'Net' ? 'hostNetwork' : 'hostIPC'}' is true`),
      );
    return errors;
  });
}
