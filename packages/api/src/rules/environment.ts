/** Validation of a container's environment, and of references to the downward API. */
import { fieldInvalid, fieldNotFound, fieldNotSupported, fieldRequired, type FieldError } from '../field-error.ts';
import type { Container } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { parseQuantity } from '../quantity.ts';
import { isQualifiedName, isRelaxedEnvVarName } from '../validation.ts';
import { dataKey, dnsSubdomain, eachOf, invalidAll, requiredDnsLabel } from './field-rules.ts';
import { noBacksteps } from './file-paths.ts';
import type { Volumes } from './volume-mounts.ts';

const envFieldPaths = [
  'metadata.name',
  'metadata.namespace',
  'metadata.uid',
  'spec.nodeName',
  'spec.serviceAccountName',
  'status.hostIP',
  'status.hostIPs',
  'status.podIP',
  'status.podIPs',
];
/** All field paths that the downward API recognizes, including those not allowed in environment variables. */
const downwardFieldPaths = [
  ...envFieldPaths,
  'metadata.annotations',
  'metadata.labels',
  'spec.restartPolicy',
  'spec.schedulerName',
  'status.phase',
];
const resourceFields = [
  'limits.cpu',
  'limits.ephemeral-storage',
  'limits.memory',
  'requests.cpu',
  'requests.ephemeral-storage',
  'requests.memory',
];
const byteDivisors = ['1', '1k', '1M', '1G', '1T', '1P', '1E', '1Ki', '1Mi', '1Gi', '1Ti', '1Pi', '1Ei'];

export function validateEnv(path: string, { env = [] }: Container, volumes: Volumes): FieldError[] {
  return eachOf(path, env, (at, variable) => {
    const name = variable.name ?? '';
    return [
      ...(name === '' ? [fieldRequired(`${at}.name`)] : invalidAll(`${at}.name`, name, isRelaxedEnvVarName(name))),
      ...validateValueFrom(`${at}.valueFrom`, variable, volumes),
    ];
  });
}

type EnvVar = NonNullable<Container['env']>[number];
const valueSources = ['fieldRef', 'resourceFieldRef', 'configMapKeyRef', 'secretKeyRef', 'fileKeyRef'] as const;

function validateValueFrom(path: string, { value, valueFrom }: EnvVar, volumes: Volumes): FieldError[] {
  if (valueFrom === undefined) return [];
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, fileKeyRef } = valueFrom;
  const errors: FieldError[] = [];
  if (fieldRef !== undefined) pushAll(errors, validateFieldRef(`${path}.fieldRef`, fieldRef, envFieldPaths));
  if (resourceFieldRef !== undefined)
    pushAll(errors, validateResourceFieldRef(`${path}.resourceFieldRef`, resourceFieldRef, { needsContainer: false }));
  if (configMapKeyRef !== undefined) pushAll(errors, validateKeyRef(`${path}.configMapKeyRef`, configMapKeyRef));
  if (secretKeyRef !== undefined) pushAll(errors, validateKeyRef(`${path}.secretKeyRef`, secretKeyRef));
  if (fileKeyRef !== undefined) pushAll(errors, validateFileKeyRef(`${path}.fileKeyRef`, fileKeyRef, volumes));
  const count = valueSources.filter((each) => valueFrom[each] !== undefined).length;
  if (count === 0)
    errors.push(
      fieldInvalid(
        path,
        '',
        'must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`',
      ),
    );
  else if (value !== undefined && value !== '')
    errors.push(fieldInvalid(path, '', 'may not be specified when `value` is not empty'));
  else if (count > 1) errors.push(fieldInvalid(path, '', 'may not have more than one field specified at a time'));
  return errors;
}

function validateFileKeyRef(
  at: string,
  { volumeName, path, key }: { volumeName: string; path: string; key: string },
  volumes: Volumes,
): FieldError[] {
  const volume = volumes.get(volumeName);
  const ofVolume = requiredDnsLabel(`${at}.volumeName`, volumeName);
  if (ofVolume.length === 0 && volume === undefined) ofVolume.push(fieldNotFound(`${at}.volumeName`, volumeName));
  if (volume !== undefined && volume.emptyDir === undefined)
    ofVolume.push(fieldInvalid(`${at}.volumeName`, volumeName, 'referenced volume must be of type emptyDir'));
  return [
    ...ofVolume,
    ...(path === undefined || path === '' ? [fieldRequired(`${at}.path`)] : noBacksteps(`${at}.path`, path)),
    ...(key === undefined || key === ''
      ? [fieldRequired(`${at}.key`)]
      : invalidAll(`${at}.key`, key, isRelaxedEnvVarName(key))),
  ];
}

function validateKeyRef(path: string, { name = '', key }: { name?: string; key: string }): FieldError[] {
  return [
    ...dnsSubdomain(`${path}.name`, name),
    ...(key === undefined || key === '' ? [fieldRequired(`${path}.key`)] : dataKey(`${path}.key`, key)),
  ];
}

/** Accepts the field paths in `allowed`, and label or annotation subscripts such as `metadata.labels['key']`. */
export function validateFieldRef(
  path: string,
  { apiVersion, fieldPath }: { apiVersion?: string; fieldPath: string },
  allowed: readonly string[],
): FieldError[] {
  if (apiVersion === undefined || apiVersion === '') return [fieldRequired(`${path}.apiVersion`)];
  if (fieldPath === undefined || fieldPath === '') return [fieldRequired(`${path}.fieldPath`)];
  const unconvertible = (why: string): FieldError[] => [
    fieldInvalid(`${path}.fieldPath`, fieldPath, `error converting fieldPath: ${why}`),
  ];
  if (apiVersion !== 'v1') return unconvertible(`unsupported pod version: ${apiVersion}`);
  const [, map, key] = /^metadata\.(labels|annotations)\['(.*)'\]$/su.exec(fieldPath) ?? [];
  if (key !== undefined) return invalidAll(path, key, isQualifiedName(map === 'labels' ? key : key.toLowerCase()));
  if (!downwardFieldPaths.includes(fieldPath)) return unconvertible(`field label not supported: ${fieldPath}`);
  return allowed.includes(fieldPath) ? [] : [fieldNotSupported(`${path}.fieldPath`, fieldPath, allowed)];
}

export function validateResourceFieldRef(
  path: string,
  { containerName, resource, divisor }: { containerName?: string; resource: string; divisor?: string },
  { needsContainer }: { readonly needsContainer: boolean },
): FieldError[] {
  if (needsContainer && (containerName === undefined || containerName === ''))
    return [fieldRequired(`${path}.containerName`)];
  if (resource === undefined || resource === '') return [fieldRequired(`${path}.resource`)];
  if (!resourceFields.includes(resource) && !/^(limits|requests)\.hugepages-/u.test(resource))
    return [fieldNotSupported(`${path}.resource`, resource, resourceFields)];
  const unit = parseQuantity(divisor ?? '0');
  const name = resource.slice(resource.indexOf('.') + 1);
  const divisors = name === 'cpu' ? ['1m', '1'] : byteDivisors;
  if (unit.isZero || divisors.includes(unit.toString())) return [];
  const supported = divisors.join(name === 'cpu' ? ' and ' : ', ');
  return [
    fieldInvalid(
      `${path}.divisor`,
      resource,
      `only divisor's values ${supported} are supported with the ${name} resource`,
    ),
  ];
}

/** Upstream checks these names as name prefixes, so one trailing dash is accepted. */
function validateSourceName(path: string, name = ''): FieldError[] {
  return name === '' ? [fieldRequired(path)] : dnsSubdomain(path, name.replace(/.-$/u, 'a'));
}

export function validateEnvFrom(path: string, { envFrom = [] }: Container): FieldError[] {
  return eachOf(path, envFrom, (at, { prefix, configMapRef, secretRef }) => {
    const errors: FieldError[] = [];
    if (prefix !== undefined && prefix !== '')
      pushAll(errors, invalidAll(`${at}.prefix`, prefix, isRelaxedEnvVarName(prefix)));
    if (configMapRef !== undefined) pushAll(errors, validateSourceName(`${at}.configMapRef.name`, configMapRef.name));
    if (secretRef !== undefined) pushAll(errors, validateSourceName(`${at}.secretRef.name`, secretRef.name));
    if (configMapRef === undefined && secretRef === undefined)
      errors.push(fieldInvalid(at, '', 'must specify one of: `configMapRef` or `secretRef`'));
    if (configMapRef !== undefined && secretRef !== undefined)
      errors.push(fieldInvalid(at, '', 'may not have more than one field specified at a time'));
    return errors;
  });
}
