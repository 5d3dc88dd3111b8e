import {
  initAndRegularContainers,
  isHeadless,
  namespaceOf,
  type ConfigMap,
  type Container,
  type Pod,
  type Secret,
  type Service,
  type Stored,
} from '@naru/api';
import { formatHostPort, messageOf } from '@naru/component';
import { StartError } from '../errors.ts';
import { fieldValue, resourceValue, type DownwardFacts } from './downward-api.ts';
import { expand } from './expansion.ts';
import { specOf } from './pod-spec.ts';

interface EnvironmentFacts extends DownwardFacts {
  /** The Services of the pod's namespace, and `default/kubernetes`. */
  readonly services: readonly Stored<Service>[];
  configMap(name: string): ConfigMap | undefined;
  secret(name: string): Secret | undefined;
  /** The value in an env file; undefined if the key or an optional file is missing. @throws Error */
  fileValue(reference: FileKeyRef): string | undefined;
}

export interface EnvironmentVariable {
  readonly key: string;
  readonly value: string;
}

function fail(message: string): StartError {
  return new StartError('CreateContainerConfigError', message);
}

/** The size limit of a CRI message. Linux starts no program whose arguments and environment exceed 6 MiB. */
const EXPANDED_BYTES_MAX = 16 * 1024 * 1024;
/** The overhead that is counted for each string, which bounds the number of strings too. */
const STRING_BYTES = 32;

/** Returns a function that counts strings. References multiply, so a small pod can describe gigabytes. @throws StartError */
function sizeLimit(subject: string): <T extends string | undefined>(text: T) => T {
  let bytes = 0;
  return (text) => {
    if (text !== undefined) bytes += text.length + STRING_BYTES;
    if (bytes > EXPANDED_BYTES_MAX)
      throw fail(`the container's ${subject} exceeds 16 MiB; use a volume for large values`);
    return text;
  };
}

/** Decodes a Secret's base64 value as UTF-8. */
function decode(value: string): string {
  return Buffer.from(value, 'base64').toString('utf8');
}

/** A Service's environment variables: its host and ports, and Docker-link-style variables for each port. */
function serviceVariables(service: Stored<Service>): [string, string][] {
  const ip = service.spec?.clusterIP ?? '';
  const ports = service.spec?.ports ?? [];
  const [first] = ports;
  if (ip === '' || isHeadless(service.spec) || first === undefined) return [];
  const prefix = service.metadata.name.toUpperCase().replaceAll('-', '_');
  const named = ports.flatMap(({ name, port }): [string, string][] =>
    name === undefined || name === ''
      ? []
      : [[`${prefix}_SERVICE_PORT_${name.toUpperCase().replaceAll('-', '_')}`, String(port)]],
  );
  const links = ports.flatMap(({ port, protocol = 'TCP' }): [string, string][] => {
    const link = `${prefix}_PORT_${port}_${protocol}`;
    const url = `${protocol.toLowerCase()}://${formatHostPort({ host: ip, port })}`;
    return [
      [link, url],
      [`${link}_PROTO`, protocol.toLowerCase()],
      [`${link}_PORT`, String(port)],
      [`${link}_ADDR`, ip],
    ];
  });
  const firstUrl = `${(first.protocol ?? 'TCP').toLowerCase()}://${formatHostPort({ host: ip, port: first.port })}`;
  return [
    [`${prefix}_SERVICE_HOST`, ip],
    [`${prefix}_SERVICE_PORT`, String(first.port)],
    ...named,
    [`${prefix}_PORT`, firstUrl],
    ...links,
  ];
}

/** A pod's Service variables: always those of `default/kubernetes`, and with enableServiceLinks those of its namespace. */
function servicesEnvironment(facts: EnvironmentFacts): Map<string, string> {
  const { namespace } = facts.pod.metadata;
  const isMaster = ({ metadata }: Stored<Service>): boolean =>
    metadata.namespace === 'default' && metadata.name === 'kubernetes';
  const withLinks = specOf(facts.pod).enableServiceLinks !== false;
  const chosen = facts.services.filter(
    (service) => isMaster(service) || (withLinks && service.metadata.namespace === namespace),
  );
  // A Service named `kubernetes` in the pod's namespace overrides the one in `default`.
  chosen.sort((a, b) => Number(isMaster(b)) - Number(isMaster(a)));
  return new Map(chosen.flatMap(serviceVariables));
}

type EnvFromSource = NonNullable<Container['envFrom']>[number];
type EnvVarSource = NonNullable<NonNullable<Container['env']>[number]['valueFrom']>;
export type FileKeyRef = NonNullable<EnvVarSource['fileKeyRef']>;

function fromSource(facts: EnvironmentFacts, source: EnvFromSource): [string, string][] {
  const prefix = source.prefix ?? '';
  const entries: [string, string][] = [];
  if (source.configMapRef !== undefined) {
    const { name = '', optional } = source.configMapRef;
    const configMap = facts.configMap(name);
    if (configMap === undefined && optional !== true) throw fail(`configmap "${name}" not found`);
    for (const entry of Object.entries(configMap?.data ?? {})) entries.push(entry);
  } else if (source.secretRef !== undefined) {
    const { name = '', optional } = source.secretRef;
    const secret = facts.secret(name);
    if (secret === undefined && optional !== true) throw fail(`secret "${name}" not found`);
    for (const [key, value] of Object.entries(secret?.data ?? {})) entries.push([key, decode(value)]);
  }
  // Keys that are invalid variable names are skipped, as upstream.
  return entries
    .map(([key, value]): [string, string] => [`${prefix}${key}`, value])
    .filter(([key]) => key !== '' && !key.includes('='));
}

/** The value of `valueFrom`; undefined if it is optional and missing. */
function valueFrom(facts: EnvironmentFacts, container: Container, source: EnvVarSource): string | undefined {
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, fileKeyRef } = source;
  const namespace = namespaceOf(facts.pod);
  if (fieldRef !== undefined) {
    const value = fieldValue(facts, fieldRef.fieldPath);
    if (value === undefined) throw fail(`unsupported fieldPath: ${fieldRef.fieldPath}`);
    return value;
  }
  if (resourceFieldRef !== undefined) {
    const value = resourceValue(facts, resourceFieldRef, container);
    if (value === undefined) throw fail(`unsupported container resource : ${resourceFieldRef.resource}`);
    return value;
  }
  if (configMapKeyRef !== undefined) {
    const { name = '', key, optional } = configMapKeyRef;
    const configMap = facts.configMap(name);
    if (configMap === undefined && optional !== true) throw fail(`configmap "${name}" not found`);
    const value = configMap?.data?.[key];
    if (value === undefined && optional !== true)
      throw fail(`couldn't find key ${key} in ConfigMap ${namespace}/${name}`);
    return value;
  }
  if (secretKeyRef !== undefined) {
    const { name = '', key, optional } = secretKeyRef;
    const secret = facts.secret(name);
    if (secret === undefined && optional !== true) throw fail(`secret "${name}" not found`);
    const value = secret?.data?.[key];
    if (value === undefined && optional !== true) throw fail(`couldn't find key ${key} in Secret ${namespace}/${name}`);
    return value === undefined ? undefined : decode(value);
  }
  return fileKeyRef === undefined ? undefined : valueFromFile(facts, fileKeyRef);
}

function valueFromFile(facts: EnvironmentFacts, reference: FileKeyRef): string | undefined {
  const { volumeName, path, key, optional } = reference;
  let value: string | undefined;
  try {
    value = facts.fileValue(reference);
  } catch (error) {
    throw fail(`couldn't parse env file ${path} of volume ${volumeName}: ${messageOf(error)}`);
  }
  if (value === undefined && optional !== true)
    throw fail(`couldn't find key ${key} in env file ${path} of volume ${volumeName}`);
  return value;
}

/**
 * Builds a container's environment (upstream's makeEnvironmentVariables): `envFrom`, then `env`, then the Service variables that
 * are not overridden. `$(NAME)` in `env` expands to earlier variables and Service variables.
 * @throws StartError CreateContainerConfigError if a referenced object or key is missing
 */
export function makeEnvironment(facts: EnvironmentFacts, container: Container): readonly EnvironmentVariable[] {
  const services = servicesEnvironment(facts);
  const result = new Map<string, string>();
  const counted = sizeLimit('environment');
  // Only the last of equal sources has an effect.
  const sources = new Map(container.envFrom?.toReversed().map((each) => [JSON.stringify(each), each]));
  for (const source of [...sources.values()].toReversed())
    for (const [key, value] of fromSource(facts, source)) result.set(counted(key), counted(value));
  const lookup = (name: string): string | undefined => counted(result.get(name) ?? services.get(name));
  for (const { name, value, valueFrom: source } of container.env ?? []) {
    if (source !== undefined) {
      const found = valueFrom(facts, container, source);
      if (found !== undefined) result.set(name, counted(found));
    } else result.set(name, expand(value ?? '', lookup));
  }
  for (const [key, value] of services) if (!result.has(key)) result.set(key, value);
  return [...result].map(([key, value]) => ({ key, value }));
}

/** Expands `$(NAME)` in a command or its arguments from the container's environment. */
export function expandCommand(
  words: readonly string[] | undefined,
  environment: readonly EnvironmentVariable[],
): string[] {
  const values = new Map(environment.map(({ key, value }) => [key, value]));
  const counted = sizeLimit('command');
  return (words ?? []).map((word) => expand(word, (name) => counted(values.get(name))));
}

/** Names of the ConfigMaps and Secrets that a pod refers to, in variables and volumes. */
export function referencedObjects(pod: Stored<Pod>): {
  readonly configMaps: Set<string>;
  readonly secrets: Set<string>;
} {
  const spec = specOf(pod);
  const configMaps = new Set<string>();
  const secrets = new Set<string>();
  const add = (set: Set<string>, name: string | undefined): void => {
    if (name !== undefined && name !== '') set.add(name);
  };
  for (const container of initAndRegularContainers(spec)) {
    for (const { configMapRef, secretRef } of container.envFrom ?? []) {
      add(configMaps, configMapRef?.name);
      add(secrets, secretRef?.name);
    }
    for (const { valueFrom } of container.env ?? []) {
      add(configMaps, valueFrom?.configMapKeyRef?.name);
      add(secrets, valueFrom?.secretKeyRef?.name);
    }
  }
  for (const volume of spec.volumes ?? []) {
    add(configMaps, volume.configMap?.name);
    add(secrets, volume.secret?.secretName);
    for (const source of volume.projected?.sources ?? []) {
      add(configMaps, source.configMap?.name);
      add(secrets, source.secret?.name);
    }
  }
  return { configMaps, secrets };
}
