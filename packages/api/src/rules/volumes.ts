import { fieldForbidden, fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { Pod, Volume } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { isDns1123Subdomain } from '../validation.ts';
import { validateClaimTemplate } from './claim-spec.ts';
import { pullPolicies } from './containers.ts';
import { validateFieldRef, validateResourceFieldRef } from './environment.ts';
import { dnsSubdomain, driverName, eachOf, optionalOneOf, required, requiredDnsLabel, unique } from './field-rules.ts';
import { localPath, noBacksteps } from './file-paths.ts';
import { podCertificateFiles, validatePodCertificateProjection, validateTrustBundleProjection } from './signers.ts';
import { inTreeVolumeRules, requires, type SourceRules } from './in-tree-volumes.ts';
import { quantityAt } from './resource-requirements.ts';

export const hostPathTypes = [
  '',
  'BlockDevice',
  'CharDevice',
  'Directory',
  'DirectoryOrCreate',
  'File',
  'FileOrCreate',
  'Socket',
];
const volumeFieldPaths = [
  'metadata.annotations',
  'metadata.labels',
  'metadata.name',
  'metadata.namespace',
  'metadata.uid',
];
const MODE_MAX = 0o777;
const modeMessage = 'must be a number between 0 and 0777 (octal), both inclusive';
const TOKEN_SECONDS_MIN = 600;

type KeyedSource = Pick<NonNullable<Volume['configMap']>, 'defaultMode' | 'items'>;
type Item = NonNullable<KeyedSource['items']>[number];
type Projection = NonNullable<NonNullable<Volume['projected']>['sources']>[number];

export function validateVolumes(path: string, volumes: readonly Volume[]): FieldError[] {
  const names = new Set<string>();
  return eachOf(path, volumes, (at, volume) => [
    ...validateVolumeSource(at, volume),
    ...requiredDnsLabel(`${at}.name`, volume.name),
    ...unique(`${at}.name`, volume.name, names),
  ]);
}

/** The rules for volumes that do not apply to templates. */
export function validateVolumesOfPod({ metadata, spec }: Pod): FieldError[] {
  const volumes = spec?.volumes ?? [];
  const claimNameOf = ({ name }: Volume): string => `${metadata.name ?? ''}-${name}`;
  const generated = new Set(volumes.filter(({ ephemeral }) => ephemeral !== undefined).map(claimNameOf));
  return eachOf('spec.volumes', volumes, (at, volume) => {
    const errors: FieldError[] = [];
    if (volume.ephemeral !== undefined && (metadata.name ?? '') !== '')
      for (const why of isDns1123Subdomain(claimNameOf(volume)))
        errors.push(fieldInvalid(`${at}.name`, volume.name, `PVC name "${claimNameOf(volume)}": ${why}`));
    const claimName = volume.persistentVolumeClaim?.claimName ?? '';
    if (generated.has(claimName))
      errors.push(
        fieldInvalid(
          `${at}.persistentVolumeClaim.claimName`,
          claimName,
          'must not reference a PVC that gets created for an ephemeral volume',
        ),
      );
    if ((spec?.serviceAccountName ?? '') === '')
      for (const [j, { serviceAccountToken }] of (volume.projected?.sources ?? []).entries())
        if (serviceAccountToken !== undefined)
          errors.push(
            fieldForbidden(
              `${at}.projected.sources[${j}].serviceAccountToken`,
              'must not be specified when serviceAccountName is not set',
            ),
          );
    return errors;
  });
}

function validateVolumeSource(path: string, volume: Volume): FieldError[] {
  // Check the volume sources in a fixed order, regardless of their order in the request.
  const types = sourceTypes.filter((type) => volume[type] !== undefined);
  if (types.length === 0) return [fieldRequired(path, 'must specify a volume type')];
  return types.flatMap((type, i) =>
    i > 0
      ? [fieldForbidden(`${path}.${type}`, 'may not specify more than 1 volume type')]
      : (sourceRules[type]?.(`${path}.${type}`, volume[type] as never) ?? []),
  );
}

const sourceRules: SourceRules = {
  emptyDir(path, { sizeLimit }) {
    if (sizeLimit === undefined) return [];
    const errors: FieldError[] = [];
    const quantity = quantityAt(`${path}.sizeLimit`, sizeLimit, errors);
    if (quantity !== undefined && quantity.sign < 0)
      errors.push(fieldForbidden(`${path}.sizeLimit`, 'SizeLimit field must be a valid resource quantity'));
    return errors;
  },
  hostPath(path, { path: hostPath, type }) {
    if (hostPath === '') return [fieldRequired(`${path}.path`)];
    return [...noBacksteps(`${path}.path`, hostPath), ...optionalOneOf(`${path}.type`, type, hostPathTypes)];
  },
  secret: (path, source) => [
    ...required(`${path}.secretName`, source.secretName),
    ...validateModeAndItems(path, source),
  ],
  configMap: (path, source) => [...required(`${path}.name`, source.name), ...validateModeAndItems(path, source)],
  downwardAPI: (path, { defaultMode, items }) => [
    ...validateMode(`${path}.defaultMode`, defaultMode),
    ...validateDownwardItems(`${path}.items`, items),
  ],
  projected(path, { defaultMode, sources = [] }) {
    const files = new Set<string>();
    return [
      ...validateMode(`${path}.defaultMode`, defaultMode),
      ...sources.flatMap((each, i) => [
        ...validateProjection(`${path}.sources[${i}]`, each),
        ...conflictingFiles(path, each, files),
      ]),
    ];
  },
  persistentVolumeClaim: requires('claimName'),
  csi(path, { driver, nodePublishSecretRef: secret }) {
    const errors = driverName(`${path}.driver`, driver);
    if (secret === undefined) return errors;
    const { name = '' } = secret;
    const at = `${path}.nodePublishSecretRef.name`;
    return [...errors, ...(name === '' ? [fieldRequired(at)] : dnsSubdomain(at, name))];
  },
  ephemeral(path, { volumeClaimTemplate }) {
    if (volumeClaimTemplate === undefined) return [fieldRequired(`${path}.volumeClaimTemplate`)];
    return validateClaimTemplate(`${path}.volumeClaimTemplate`, volumeClaimTemplate);
  },
  image: (path, { reference, pullPolicy }) => [
    ...required(`${path}.reference`, reference),
    ...optionalOneOf(`${path}.pullPolicy`, pullPolicy, pullPolicies),
  ],
  ...inTreeVolumeRules,
};
const sourceTypes = Object.keys(sourceRules) as (keyof Volume)[];

function validateMode(path: string, mode = 0): FieldError[] {
  return mode < 0 || mode > MODE_MAX ? [fieldInvalid(path, mode, modeMessage)] : [];
}

function validateModeAndItems(path: string, { defaultMode, items = [] }: KeyedSource): FieldError[] {
  return [
    ...validateMode(`${path}.defaultMode`, defaultMode),
    ...items.flatMap((item, i) => validateKeyToPath(`${path}.items[${i}]`, item)),
  ];
}

function validateKeyToPath(path: string, item: Item): FieldError[] {
  return [
    ...required(`${path}.key`, item.key),
    ...required(`${path}.path`, item.path),
    ...localPath(`${path}.path`, item.path ?? ''),
    ...validateMode(`${path}.mode`, item.mode),
  ];
}

function validateDownwardItems(path: string, items: NonNullable<Volume['downwardAPI']>['items'] = []): FieldError[] {
  return eachOf(path, items, (at, { path: file, mode, fieldRef, resourceFieldRef }) => {
    const errors = [...required(`${at}.path`, file), ...localPath(`${at}.path`, file ?? '')];
    if (fieldRef !== undefined) {
      pushAll(errors, validateFieldRef(`${at}.fieldRef`, fieldRef, volumeFieldPaths));
      if (resourceFieldRef !== undefined)
        errors.push(fieldInvalid(at, 'resource', 'fieldRef and resourceFieldRef can not be specified simultaneously'));
    } else if (resourceFieldRef === undefined)
      errors.push(fieldRequired(at, 'one of fieldRef and resourceFieldRef is required'));
    else
      pushAll(errors, validateResourceFieldRef(`${at}.resourceFieldRef`, resourceFieldRef, { needsContainer: true }));
    pushAll(errors, validateMode(`${at}.mode`, mode));
    return errors;
  });
}

function validateProjection(path: string, projection: Projection): FieldError[] {
  const { secret, configMap, downwardAPI, serviceAccountToken, clusterTrustBundle, podCertificate } = projection;
  const keyed = (at: string, source: Projection['secret']): FieldError[] =>
    source === undefined ? [] : [...required(`${at}.name`, source.name), ...validateModeAndItems(at, source)];
  return [
    ...keyed(`${path}.secret`, secret),
    ...keyed(`${path}.configMap`, configMap),
    ...validateDownwardItems(`${path}.downwardAPI.items`, downwardAPI?.items),
    ...(serviceAccountToken === undefined
      ? []
      : validateTokenProjection(`${path}.serviceAccountToken`, serviceAccountToken)),
    ...(clusterTrustBundle === undefined
      ? []
      : validateTrustBundleProjection(`${path}.clusterTrustBundle`, clusterTrustBundle)),
    ...(podCertificate === undefined ? [] : validatePodCertificateProjection(`${path}.podCertificate`, podCertificate)),
    ...(Object.keys(projection).length > 1
      ? [fieldForbidden(path, 'may not specify more than 1 volume type per source')]
      : []),
  ];
}

/** Reports the projection's files that are already in `files`, and adds the others. A token's file is exempt, as upstream. */
function conflictingFiles(
  path: string,
  { secret, configMap, downwardAPI, clusterTrustBundle, podCertificate }: Projection,
  files: Set<string>,
): FieldError[] {
  const claim = (file = '', shown = file): FieldError[] => {
    if (files.has(file)) return [fieldInvalid(path, shown, 'conflicting duplicate paths')];
    if (file !== '') files.add(file);
    return [];
  };
  return [
    ...[secret, configMap].flatMap((source) => source?.items?.flatMap((each) => claim(each.path, source.name)) ?? []),
    ...(downwardAPI?.items ?? []).flatMap((each) => claim(each.path)),
    ...claim(clusterTrustBundle?.path),
    ...podCertificateFiles.flatMap((field) => claim(podCertificate?.[field])),
  ];
}

function validateTokenProjection(
  path: string,
  { expirationSeconds: seconds = 0, path: file }: NonNullable<Projection['serviceAccountToken']>,
): FieldError[] {
  const errors: FieldError[] = [];
  if (seconds < TOKEN_SECONDS_MIN)
    errors.push(fieldInvalid(`${path}.expirationSeconds`, seconds, 'may not specify a duration less than 10 minutes'));
  if (seconds > 2 ** 32)
    errors.push(
      fieldInvalid(`${path}.expirationSeconds`, seconds, 'may not specify a duration larger than 2^32 seconds'),
    );
  pushAll(errors, [...required(`${path}.path`, file), ...localPath(`${path}.path`, file)]);
  return errors;
}
