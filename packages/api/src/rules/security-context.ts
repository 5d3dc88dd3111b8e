/** Validation of the security contexts of pods and containers. */
import { fieldInvalid, fieldRequired, fieldTooLong, type FieldError } from '../field-error.ts';
import type { Container, Model, PodSpec } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { optionalOneOf } from './field-rules.ts';
import { descendingPath } from './file-paths.ts';
import { validateWindowsOptions } from './pod-os.ts';
import { validateSysctls } from './sysctls.ts';

const ID_MAX = 2_147_483_647;
const APP_ARMOR_PROFILE_BYTES_MAX = 4095;
const profileTypes = ['Localhost', 'RuntimeDefault', 'Unconfined'];

/** A seccomp or AppArmor profile. */
export type SecurityProfile = Model<'V1SeccompProfile'>;

function validateId(path: string, value: number | undefined): FieldError[] {
  return value !== undefined && (value < 0 || value > ID_MAX)
    ? [fieldInvalid(path, value, `must be between 0 and ${ID_MAX}, inclusive`)]
    : [];
}

export function validatePodSecurityContext(path: string, spec: PodSpec): FieldError[] {
  const context = spec.securityContext ?? {};
  return [
    ...validateId(`${path}.fsGroup`, context.fsGroup),
    ...validateId(`${path}.runAsUser`, context.runAsUser),
    ...validateId(`${path}.runAsGroup`, context.runAsGroup),
    ...(context.supplementalGroups ?? []).flatMap((group, i) => validateId(`${path}.supplementalGroups[${i}]`, group)),
    ...(spec.shareProcessNamespace === true && spec.hostPID === true
      ? [
          fieldInvalid(
            `${path}.shareProcessNamespace`,
            true,
            'ShareProcessNamespace and HostPID cannot both be enabled',
          ),
        ]
      : []),
    ...validateSysctls(`${path}.sysctls`, spec),
    ...optionalOneOf(`${path}.fsGroupChangePolicy`, context.fsGroupChangePolicy, ['Always', 'OnRootMismatch']),
    ...validateSeccompProfile(`${path}.seccompProfile`, context.seccompProfile),
    ...validateWindowsOptions(`${path}.windowsOptions`, context.windowsOptions),
    ...validateAppArmorProfile(`${path}.appArmorProfile`, context.appArmorProfile),
    ...optionalOneOf(`${path}.supplementalGroupsPolicy`, context.supplementalGroupsPolicy, ['Merge', 'Strict']),
    ...optionalOneOf(`${path}.seLinuxChangePolicy`, context.seLinuxChangePolicy, ['Recursive']),
  ];
}

export function validateSecurityContext(path: string, { securityContext }: Container, spec: PodSpec): FieldError[] {
  if (securityContext === undefined) return [];
  const { procMount, allowPrivilegeEscalation, privileged, capabilities } = securityContext;
  const errors = [
    ...validateId(`${path}.runAsUser`, securityContext.runAsUser),
    ...validateId(`${path}.runAsGroup`, securityContext.runAsGroup),
    ...optionalOneOf(`${path}.procMount`, procMount, ['Default', 'Unmasked']),
  ];
  if (procMount === 'Unmasked' && spec.hostUsers !== false)
    errors.push(fieldInvalid(`${path}.procMount`, procMount, '`hostUsers` must be false to use `Unmasked`'));
  pushAll(errors, validateSeccompProfile(`${path}.seccompProfile`, securityContext.seccompProfile));
  if (allowPrivilegeEscalation === false) {
    const conflict = (other: string): FieldError =>
      fieldInvalid(path, securityContext, `cannot set \`allowPrivilegeEscalation\` to false and ${other}`);
    if (privileged === true) errors.push(conflict('`privileged` to true'));
    if (capabilities?.add?.includes('CAP_SYS_ADMIN') === true)
      errors.push(conflict('`capabilities.Add` CAP_SYS_ADMIN'));
  }
  return [
    ...errors,
    ...validateWindowsOptions(`${path}.windowsOptions`, securityContext.windowsOptions),
    ...validateAppArmorProfile(`${path}.appArmorProfile`, securityContext.appArmorProfile),
  ];
}

function validateSeccompProfile(path: string, profile: SecurityProfile | undefined): FieldError[] {
  if (profile === undefined) return [];
  const { type, localhostProfile: file } = profile;
  const at = `${path}.localhostProfile`;
  if (type === 'Localhost')
    return file === undefined
      ? [fieldRequired(at, 'must be set when seccomp type is Localhost')]
      : descendingPath(at, file);
  return [
    ...(type === ''
      ? [fieldRequired(`${path}.type`, 'type is required when seccompProfile is set')]
      : optionalOneOf(`${path}.type`, type, profileTypes)),
    ...(file === undefined ? [] : [fieldInvalid(at, profile, 'can only be set when seccomp type is Localhost')]),
  ];
}

export function validateAppArmorProfile(path: string, profile: SecurityProfile | undefined): FieldError[] {
  if (profile === undefined) return [];
  const { type, localhostProfile: name } = profile;
  const at = `${path}.localhostProfile`;
  if (type === '') return [fieldRequired(`${path}.type`, 'type is required when appArmorProfile is set')];
  if (!profileTypes.includes(type)) return optionalOneOf(`${path}.type`, type, profileTypes);
  if (type !== 'Localhost')
    return name === undefined ? [] : [fieldInvalid(at, name, 'can only be set when AppArmor type is Localhost')];
  if (name === undefined || name === '') return [fieldRequired(at, 'must be set when AppArmor type is Localhost')];
  if (name.trim() !== name) return [fieldInvalid(at, name, 'must not be padded with whitespace')];
  return Buffer.byteLength(name) > APP_ARMOR_PROFILE_BYTES_MAX ? [fieldTooLong(at, APP_ARMOR_PROFILE_BYTES_MAX)] : [];
}
