/** Validation of `spec.os`, of the fields that depend on it, and of Windows options. */
import { fieldForbidden, fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { PodSpec } from '../object.ts';
import { containersWithPaths } from './container-paths.ts';
import { dnsSubdomain, optionalOneOf } from './field-rules.ts';

type WindowsOptions = NonNullable<PodSpec['securityContext']>['windowsOptions'];

const CREDENTIAL_SPEC_KIB_MAX = 64;
const DOMAIN_LENGTH_LIMIT = 256;
const USER_LENGTH_MAX = 104;
const netBiosName = /^[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}$/u;
const dnsLabel = /^[a-zA-Z\d](?:[a-zA-Z\d-]{0,61}[a-zA-Z\d])?$/u;

const linuxFields = ['appArmorProfile', 'seLinuxOptions', 'seccompProfile', 'runAsUser', 'runAsGroup'];
const linuxPodFields = [
  ...linuxFields,
  'fsGroup',
  'fsGroupChangePolicy',
  'sysctls',
  'supplementalGroups',
  'supplementalGroupsPolicy',
  'seLinuxChangePolicy',
];
const linuxContainerFields = [
  ...linuxFields,
  'capabilities',
  'readOnlyRootFilesystem',
  'privileged',
  'allowPrivilegeEscalation',
  'procMount',
];

export function validateOs(spec: PodSpec, path: string): FieldError[] {
  if (spec.os === undefined) return [];
  const { name } = spec.os;
  if (name === '') return [fieldRequired(`${path}.os.name`)];
  const setInContexts = (ofPod: readonly string[], ofContainer: readonly string[]): string[] => [
    ...setFields(`${path}.securityContext`, spec.securityContext, ofPod),
    ...containersWithPaths(spec, path).flatMap(([at, { securityContext }]) =>
      setFields(`${at}.securityContext`, securityContext, ofContainer),
    ),
  ];
  if (name === 'linux')
    return setInContexts(['windowsOptions'], ['windowsOptions']).map((at) =>
      fieldForbidden(at, 'windows options cannot be set for a linux pod'),
    );
  if (name !== 'windows') return optionalOneOf(`${path}.os`, name, ['linux', 'windows']);
  return [
    ...setFields(path, spec, ['resources', 'hostUsers', 'shareProcessNamespace']),
    ...(['hostPID', 'hostIPC'] as const).filter((field) => spec[field] === true).map((field) => `${path}.${field}`),
    ...setInContexts(linuxPodFields, linuxContainerFields),
  ].map((at) => fieldForbidden(at, 'cannot be set for a windows pod'));
}

/** The paths of those `fields` that the object sets. */
function setFields(path: string, object: object | undefined, fields: readonly string[]): string[] {
  return Object.entries(object ?? {})
    .filter(([field, value]) => fields.includes(field) && !(Array.isArray(value) && value.length === 0))
    .map(([field]) => `${path}.${field}`);
}

/** Either all containers are Windows HostProcess containers, on the host network, or none is. */
export function validateHostProcess(spec: PodSpec, path: string): FieldError[] {
  const ofPod = spec.securityContext?.windowsOptions?.hostProcess;
  const errors: FieldError[] = [];
  const settings = containersWithPaths(spec, path).map(([at, { securityContext }]) => {
    const own = securityContext?.windowsOptions?.hostProcess;
    if (own !== undefined && ofPod !== undefined && own !== ofPod)
      errors.push(
        fieldInvalid(
          `${at}.securityContext.windowsOptions.hostProcess`,
          own,
          `pod hostProcess value must be identical if both are specified, was ${ofPod}`,
        ),
      );
    return own ?? ofPod ?? false;
  });
  if (!settings.includes(true)) return errors;
  if (settings.includes(false))
    errors.push(
      fieldInvalid(
        path,
        '',
        'If pod contains any hostProcess containers then all containers must be HostProcess containers',
      ),
    );
  if (spec.hostNetwork !== true)
    errors.push(
      fieldInvalid(`${path}.hostNetwork`, false, 'hostNetwork must be true if pod contains any hostProcess containers'),
    );
  return errors;
}

export function validateWindowsOptions(path: string, options: WindowsOptions): FieldError[] {
  if (options === undefined) return [];
  const { gmsaCredentialSpecName: name, gmsaCredentialSpec: content, runAsUserName } = options;
  const errors = name === undefined ? [] : dnsSubdomain(`${path}.gmsaCredentialSpecName`, name);
  const invalidContent = (why: string): FieldError =>
    fieldInvalid(`${path}.gmsaCredentialSpec`, content, `gmsaCredentialSpec ${why}`);
  if (content === '') errors.push(invalidContent('cannot be an empty string'));
  if (Buffer.byteLength(content ?? '') > CREDENTIAL_SPEC_KIB_MAX * 1024)
    errors.push(invalidContent(`size must be under ${CREDENTIAL_SPEC_KIB_MAX} KiB`));
  const problem = runAsUserName === undefined ? undefined : userNameProblem(runAsUserName);
  if (problem !== undefined)
    errors.push(fieldInvalid(`${path}.runAsUserName`, runAsUserName, `runAsUserName${problem}`));
  return errors;
}

/** Checks `USER` or `DOMAIN\USER`. The result continues a sentence that starts with the field's name. */
function userNameProblem(name: string): string | undefined {
  if (name === '') return ' cannot be an empty string';
  if (/[^ -~\P{ASCII}]/u.test(name)) return ' cannot contain control characters';
  const [user = '', domain, ...others] = name.split('\\').toReversed();
  if (others.length > 0) return ' cannot contain more than one backslash';
  if (domain !== undefined) {
    if (domain.length >= DOMAIN_LENGTH_LIMIT) return `'s Domain length must be under ${DOMAIN_LENGTH_LIMIT} characters`;
    if (!netBiosName.test(domain) && !domain.split('.').every((label) => dnsLabel.test(label)))
      return "'s Domain doesn't match the NetBios nor the DNS format";
  }
  if (user === '') return "'s User cannot be empty";
  if (Buffer.byteLength(user) > USER_LENGTH_MAX)
    return `'s User length must not be longer than ${USER_LENGTH_MAX} characters`;
  if (/^[. ]+$/u.test(user)) return "'s User cannot contain only periods or spaces";
  return /["/:;|=,+*?<>@[\]]/u.test(user)
    ? String.raw`'s User cannot contain the following characters: "/\:;|=,+*?<>@[]`
    : undefined;
}
