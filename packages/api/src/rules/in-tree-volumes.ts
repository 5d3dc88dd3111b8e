/** Validation of the pod volume sources that predate CSI. The kubelet mounts none of them. */
import { fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { Volume } from '../object.ts';
import { dnsLabel, optionalOneOf, required } from './field-rules.ts';
import { descendingPath } from './file-paths.ts';

/** A validator for each of some volume sources. */
export type SourceRules = {
  readonly [Type in keyof Volume]?: (path: string, source: NonNullable<Volume[Type]>) => FieldError[];
};

const BYTE_MAX = 255;
const QUOBYTE_TENANT_LENGTH_MAX = 64;

/** Upstream searches for `iqn.YYYY-MM.DOMAIN:NAME` at the end of the text. As one expression, that would take quadratic time. */
function endsWithIqn(text: string): boolean {
  const lastWord = text.split(/[,;*&$|\s]/u).at(-1) ?? '';
  const prefixes = lastWord.match(/(?<![a-zA-Z\d.-])[a-zA-Z\d.-]+(?=:.)/gu) ?? [];
  return prefixes.some((prefix) => /iqn\.\d{4}-\d{2}\../u.test(prefix));
}

const iscsiNames: Readonly<Record<string, Pick<RegExp, 'test'>>> = {
  iqn: { test: endsWithIqn },
  eui: /^eui.[a-zA-Z\d]{16}$/u,
  naa: /^naa.[a-zA-Z\d]{32}$/u,
};

/** Builds a validator that requires the fields to be set and not empty. */
export const requires =
  (...fields: readonly string[]) =>
  (path: string, source: object): FieldError[] =>
    fields.flatMap((field) => {
      const value = (source as Readonly<Record<string, unknown>>)[field];
      return required(`${path}.${field}`, Array.isArray(value) && value.length === 0 ? undefined : value);
    });

function byte(path: string, value = 0, shownMin = 0): FieldError[] {
  return value < 0 || value > BYTE_MAX
    ? [fieldInvalid(path, value, `must be between ${shownMin} and ${BYTE_MAX}, inclusive`)]
    : [];
}

function secretName(path: string, secretRef: object | undefined): FieldError[] {
  return secretRef === undefined ? [] : requires('name')(`${path}.secretRef`, secretRef);
}

function iscsiName(path: string, name: string): FieldError[] {
  const pattern = iscsiNames[name.slice(0, 3)];
  if (pattern === undefined) return [fieldInvalid(path, name, 'must be valid format starting with iqn, eui, or naa')];
  return pattern.test(name) ? [] : [fieldInvalid(path, name, 'must be valid format')];
}

export const inTreeVolumeRules: SourceRules = {
  gitRepo: (path, { repository, directory = '' }) => [
    ...required(`${path}.repository`, repository),
    ...descendingPath(`${path}.directory`, directory),
  ],
  gcePersistentDisk: (path, { pdName, partition }) => [
    ...required(`${path}.pdName`, pdName),
    ...byte(`${path}.partition`, partition, 1),
  ],
  awsElasticBlockStore: (path, { volumeID, partition }) => [
    ...required(`${path}.volumeID`, volumeID),
    ...byte(`${path}.partition`, partition, 1),
  ],
  nfs(path, source) {
    const errors = requires('server', 'path')(path, source);
    const { path: exported } = source;
    if (!exported.startsWith('/')) errors.push(fieldInvalid(`${path}.path`, exported, 'must be an absolute path'));
    return errors;
  },
  iscsi(path, source) {
    const { iqn, lun, chapAuthDiscovery, chapAuthSession, secretRef, initiatorName } = source;
    return [
      ...requires('targetPortal', 'iqn')(path, source),
      ...(iqn === '' ? [] : iscsiName(`${path}.iqn`, iqn)),
      ...byte(`${path}.lun`, lun),
      ...(chapAuthDiscovery === true || chapAuthSession === true ? required(`${path}.secretRef`, secretRef) : []),
      ...(initiatorName === undefined ? [] : iscsiName(`${path}.initiatorname`, initiatorName)),
    ];
  },
  glusterfs: requires('endpoints', 'path'),
  flocker(path, { datasetName = '', datasetUUID = '' }) {
    if (datasetName === '' && datasetUUID === '')
      return [fieldRequired(path, 'one of datasetName and datasetUUID is required')];
    if (datasetName !== '' && datasetUUID !== '')
      return [fieldInvalid(path, 'resource', 'datasetName and datasetUUID can not be specified simultaneously')];
    return datasetName.includes('/') ? [fieldInvalid(`${path}.datasetName`, datasetName, "must not contain '/'")] : [];
  },
  rbd: requires('monitors', 'image'),
  cinder: (path, { volumeID, secretRef }) => [
    ...required(`${path}.volumeID`, volumeID),
    ...secretName(path, secretRef),
  ],
  cephfs: requires('monitors'),
  quobyte(path, { registry, tenant = '', volume }) {
    const format = 'must be a host:port pair or multiple pairs separated by commas';
    const errors = [...required(`${path}.registry`, registry, format), ...required(`${path}.volume`, volume)];
    if (tenant.length > QUOBYTE_TENANT_LENGTH_MAX)
      errors.push(fieldRequired(`${path}.tenant`, 'must be a UUID and may not exceed a length of 64 characters'));
    if (registry !== '' && !registry.split(',').every((each) => /^(?:\[[^[\]]*\]|[^:[\]]*):[^:[\]]*$/u.test(each)))
      errors.push(fieldInvalid(`${path}.registry`, registry, format));
    return errors;
  },
  fc(path, { targetWWNs = [], wwids = [], lun }) {
    const at = `${path}.targetWWNs`;
    if (targetWWNs.length === 0)
      return wwids.length > 0 ? [] : [fieldRequired(at, 'must specify either targetWWNs or wwids, but not both')];
    if (wwids.length > 0)
      return [fieldInvalid(at, targetWWNs, 'targetWWNs and wwids can not be specified simultaneously')];
    return [...required(`${path}.lun`, lun, 'lun is required if targetWWNs is specified'), ...byte(`${path}.lun`, lun)];
  },
  flexVolume: (path, { driver, options = {} }) => [
    ...required(`${path}.driver`, driver),
    ...Object.keys(options)
      .filter((key) => /^(?:[^/]*\.)?(?:kubernetes|k8s)\.io(?:\/|$)/iu.test(key))
      .map((key) => fieldInvalid(`${path}.options[${key}]`, key, 'kubernetes.io and k8s.io namespaces are reserved')),
  ],
  azureFile: requires('secretName', 'shareName'),
  vsphereVolume: requires('volumePath'),
  photonPersistentDisk: requires('pdID'),
  portworxVolume: requires('volumeID'),
  azureDisk(path, source) {
    const { cachingMode, kind, diskURI } = source;
    const errors = [
      ...requires('diskName', 'diskURI')(path, source),
      ...optionalOneOf(`${path}.cachingMode`, cachingMode, ['None', 'ReadOnly', 'ReadWrite']),
      ...optionalOneOf(`${path}.kind`, kind, ['Dedicated', 'Managed', 'Shared']),
    ];
    const prefix = kind === 'Managed' ? '/subscriptions/' : 'https://';
    if (!diskURI.startsWith(prefix)) errors.push(fieldInvalid(`${path}.diskURI`, diskURI, `must start with ${prefix}`));
    return errors;
  },
  storageos: (path, { volumeName = '', volumeNamespace = '', secretRef }) => [
    ...(volumeName === '' ? [fieldRequired(`${path}.volumeName`)] : dnsLabel(`${path}.volumeName`, volumeName)),
    ...(volumeNamespace === '' ? [] : dnsLabel(`${path}.volumeNamespace`, volumeNamespace)),
    ...secretName(path, secretRef),
  ],
  scaleIO: requires('gateway', 'system', 'volumeName'),
};
