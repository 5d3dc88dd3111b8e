import {
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  fieldNotFound,
  fieldNotSupported,
  fieldRequired,
  initAndRegularContainers,
  isRelaxedEnvVarName,
  isSidecar,
  isValidPortName,
  type Container,
  type FieldError,
  type PodSpec,
} from '@naru/api';
import {
  dataKey,
  invalidAll,
  oneOf,
  optionalOneOf,
  portNumber,
  required,
  requiredDnsLabel,
  tooMany,
} from '../field-rules.ts';
import { validateLifecycle, validateProbes } from './probes.ts';
import { validateResourceRequirements } from './resource-requirements.ts';

const RESTART_RULES_MAX = 20;
const EXIT_CODES_MAX = 255;
const pullPolicies = ['Always', 'IfNotPresent', 'Never'];
const protocols = ['SCTP', 'TCP', 'UDP'];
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

interface ContainerContext {
  readonly spec: PodSpec;
  readonly volumes: ReadonlySet<string>;
  readonly path: string;
}

/** Validates `spec.containers` and `spec.initContainers`. */
export function validateContainers(context: ContainerContext): FieldError[] {
  const { spec, path } = context;
  const names = new Set<string>();
  const errors: FieldError[] = [];
  if ((spec.containers ?? []).length === 0) errors.push(fieldRequired(`${path}.containers`));
  for (const [i, container] of (spec.containers ?? []).entries()) {
    const at = `${path}.containers[${i}]`;
    errors.push(...validateContainer(at, container, context, names));
    errors.push(...validateLifecycle(at, container, spec.terminationGracePeriodSeconds));
    errors.push(...validateProbes(at, container));
    errors.push(...validateRestartRules(at, container));
  }
  errors.push(...hostPortConflicts(spec.containers ?? [], `${path}.containers`));
  for (const [i, container] of (spec.initContainers ?? []).entries())
    errors.push(...validateInitContainer(`${path}.initContainers[${i}]`, container, context, names));
  return errors;
}

/** Fields forbidden in ephemeral containers, which have no resources of their own and are never probed or restarted. */
const notForEphemeral = [
  'lifecycle',
  'livenessProbe',
  'ports',
  'readinessProbe',
  'resources',
  'resizePolicy',
  'startupProbe',
] as const;

/** Validates the `spec.ephemeralContainers` of an existing pod. */
export function validateEphemeralContainers(spec: PodSpec, path: string): FieldError[] {
  const volumes = new Set((spec.volumes ?? []).map((each) => each.name));
  const others = initAndRegularContainers(spec).map((each) => each.name);
  const names = new Set(others);
  return (spec.ephemeralContainers ?? []).flatMap((container, i) => {
    const at = `${path}[${i}]`;
    const { targetContainerName: target, ...rest } = container;
    const errors = validateContainer(at, rest, { spec, volumes, path }, names);
    if (target !== undefined && target !== '' && !others.includes(target))
      errors.push(fieldNotFound(`${at}.targetContainerName`, target));
    for (const field of notForEphemeral) {
      const value: unknown = container[field];
      if (value !== undefined && Object.keys(value as object).length > 0)
        errors.push(fieldForbidden(`${at}.${field}`, 'cannot be set for an Ephemeral Container'));
    }
    for (const [j, mount] of (container.volumeMounts ?? []).entries())
      for (const field of ['subPath', 'subPathExpr'] as const)
        if ((mount[field] ?? '') !== '')
          errors.push(fieldForbidden(`${at}.volumeMounts[${j}].${field}`, 'cannot be set for an Ephemeral Container'));
    return errors;
  });
}

/** Validates a container's `restartPolicy` and the exit code rules in `restartPolicyRules` that override it. */
function validateRestartRules(path: string, container: Container): FieldError[] {
  const { restartPolicy, restartPolicyRules: rules = [] } = container;
  const errors =
    restartPolicy === undefined ? [] : oneOf(`${path}.restartPolicy`, restartPolicy, ['Always', 'Never', 'OnFailure']);
  if (rules.length > 0 && restartPolicy === undefined)
    errors.push(fieldRequired(`${path}.restartPolicy`, 'must specify restartPolicy when restart rules are used'));
  if (rules.length > RESTART_RULES_MAX)
    errors.push(tooMany(`${path}.restartPolicyRules`, rules.length, RESTART_RULES_MAX));
  for (const [i, { action, exitCodes }] of rules.entries()) {
    const at = `${path}.restartPolicyRules[${i}]`;
    errors.push(...oneOf(`${at}.action`, action, ['Restart']));
    if (exitCodes === undefined) {
      errors.push(fieldRequired(`${at}.exitCodes`, 'must be specified'));
      continue;
    }
    const { operator, values = [] } = exitCodes;
    errors.push(...oneOf(`${at}.exitCodes.operator`, operator, ['In', 'NotIn']));
    if (values.length > EXIT_CODES_MAX) errors.push(tooMany(`${at}.exitCodes.values`, values.length, EXIT_CODES_MAX));
  }
  return errors;
}

function validateInitContainer(
  path: string,
  container: Container,
  context: ContainerContext,
  names: Set<string>,
): FieldError[] {
  const errors = validateContainer(path, container, context, names);
  errors.push(...hostPortConflicts([container], path.replace(/\[\d+\]$/u, '')));
  errors.push(...validateRestartRules(path, container));
  if (isSidecar(container)) {
    errors.push(...validateLifecycle(path, container, context.spec.terminationGracePeriodSeconds));
    errors.push(...validateProbes(path, container));
    return errors;
  }
  for (const [i, { restartPolicy }] of (container.resizePolicy ?? []).entries())
    if (restartPolicy === 'RestartContainer')
      errors.push(
        fieldInvalid(
          `${path}.resizePolicy[${i}].restartPolicy`,
          restartPolicy,
          "must not be set to 'RestartContainer' for non-sidecar initContainers",
        ),
      );
  for (const field of ['lifecycle', 'livenessProbe', 'readinessProbe', 'startupProbe'] as const) {
    if (container[field] !== undefined)
      errors.push(
        fieldForbidden(`${path}.${field}`, 'may not be set for init containers without restartPolicy=Always'),
      );
  }
  return errors;
}

function validateContainer(
  path: string,
  container: Container,
  { spec, volumes }: ContainerContext,
  names: Set<string>,
): FieldError[] {
  const errors = requiredDnsLabel(`${path}.name`, container.name);
  if (errors.length === 0) {
    if (names.has(container.name)) errors.push(fieldDuplicate(`${path}.name`, container.name));
    names.add(container.name);
  }
  errors.push(
    ...required(`${path}.image`, container.image),
    ...oneOf(`${path}.terminationMessagePolicy`, container.terminationMessagePolicy, ['FallbackToLogsOnError', 'File']),
    ...validatePorts(`${path}.ports`, container, spec.hostNetwork === true),
    ...validateEnv(`${path}.env`, container, spec),
    ...validateEnvFrom(`${path}.envFrom`, container),
    ...validateVolumeMounts(`${path}.volumeMounts`, container, volumes),
    ...(container.volumeDevices ?? []).flatMap(({ name }, i) =>
      name === undefined || name === '' || volumes.has(name)
        ? []
        : [fieldNotFound(`${path}.volumeDevices[${i}].name`, name)],
    ),
    ...oneOf(`${path}.imagePullPolicy`, container.imagePullPolicy, pullPolicies),
    ...validateResourceRequirements(`${path}.resources`, container.resources),
    ...validateResizePolicy(`${path}.resizePolicy`, container, spec.restartPolicy),
    ...validateSecurityContext(`${path}.securityContext`, container),
  );
  return errors;
}

function validateResizePolicy(
  path: string,
  { resizePolicy = [] }: Container,
  podRestartPolicy: string | undefined,
): FieldError[] {
  const names = new Set<string>();
  return resizePolicy.flatMap(({ resourceName, restartPolicy }, i) => {
    const errors = names.has(resourceName) ? [fieldDuplicate(`${path}[${i}]`, resourceName)] : [];
    names.add(resourceName);
    errors.push(
      ...oneOf(path, resourceName, ['cpu', 'memory']),
      ...oneOf(path, restartPolicy, ['NotRequired', 'RestartContainer']),
    );
    if (podRestartPolicy === 'Never' && restartPolicy !== 'NotRequired')
      errors.push(fieldInvalid(path, restartPolicy, "must be 'NotRequired' when pod `restartPolicy` is 'Never'"));
    return errors;
  });
}

function validatePorts(path: string, { ports = [] }: Container, hostNetwork: boolean): FieldError[] {
  const errors: FieldError[] = [];
  const names = new Set<string>();
  for (const [i, port] of ports.entries()) {
    const at = `${path}[${i}]`;
    if (port.name !== undefined && port.name !== '') {
      const problems = invalidAll(`${at}.name`, port.name, isValidPortName(port.name));
      if (problems.length > 0) errors.push(...problems);
      else if (names.has(port.name)) errors.push(fieldDuplicate(`${at}.name`, port.name));
      names.add(port.name);
    }
    if (port.containerPort === undefined || port.containerPort === 0) errors.push(fieldRequired(`${at}.containerPort`));
    else errors.push(...portNumber(`${at}.containerPort`, port.containerPort));
    if (port.hostPort !== undefined && port.hostPort !== 0) errors.push(...portNumber(`${at}.hostPort`, port.hostPort));
    errors.push(...oneOf(`${at}.protocol`, port.protocol, protocols));
    if (hostNetwork && port.hostPort !== undefined && port.hostPort !== port.containerPort)
      errors.push(
        fieldInvalid(`${at}.hostPort`, port.hostPort, 'must match `containerPort` when `hostNetwork` is true'),
      );
  }
  return errors;
}

function hostPortConflicts(containers: readonly Container[], path: string): FieldError[] {
  const seen = new Set<string>();
  const errors: FieldError[] = [];
  for (const [i, { ports = [] }] of containers.entries()) {
    for (const [j, { protocol, hostIP = '', hostPort = 0 }] of ports.entries()) {
      if (hostPort === 0) continue;
      const key = `${protocol}/${hostIP}/${hostPort}`;
      if (seen.has(key)) errors.push(fieldDuplicate(`${path}[${i}].ports[${j}].hostPort`, key));
      seen.add(key);
    }
  }
  return errors;
}

function validateEnv(path: string, { env = [] }: Container, spec: PodSpec): FieldError[] {
  return env.flatMap((variable, i) => {
    const at = `${path}[${i}]`;
    const name = variable.name ?? '';
    return [
      ...(name === '' ? [fieldRequired(`${at}.name`)] : invalidAll(`${at}.name`, name, isRelaxedEnvVarName(name))),
      ...validateValueFrom(`${at}.valueFrom`, variable, spec),
    ];
  });
}

type EnvVar = NonNullable<Container['env']>[number];
const valueSources = ['fieldRef', 'resourceFieldRef', 'configMapKeyRef', 'secretKeyRef', 'fileKeyRef'] as const;

function validateValueFrom(path: string, { value, valueFrom }: EnvVar, spec: PodSpec): FieldError[] {
  if (valueFrom === undefined) return [];
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, fileKeyRef } = valueFrom;
  const errors: FieldError[] = [];
  if (fieldRef !== undefined) errors.push(...validateFieldRef(`${path}.fieldRef`, fieldRef, envFieldPaths));
  if (resourceFieldRef !== undefined)
    errors.push(...validateResourceFieldRef(`${path}.resourceFieldRef`, resourceFieldRef, { needsContainer: false }));
  if (configMapKeyRef !== undefined) errors.push(...validateKeyRef(`${path}.configMapKeyRef`, configMapKeyRef));
  if (secretKeyRef !== undefined) errors.push(...validateKeyRef(`${path}.secretKeyRef`, secretKeyRef));
  if (fileKeyRef !== undefined) errors.push(...validateFileKeyRef(`${path}.fileKeyRef`, fileKeyRef, spec));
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
  { volumes = [] }: PodSpec,
): FieldError[] {
  const volume = volumes.find(({ name }) => name === volumeName);
  const ofVolume = required(`${at}.volumeName`, volumeName);
  if (ofVolume.length === 0 && volume === undefined) ofVolume.push(fieldNotFound(`${at}.volumeName`, volumeName));
  if (volume !== undefined && volume.emptyDir === undefined)
    ofVolume.push(fieldInvalid(`${at}.volumeName`, volumeName, 'referenced volume must be of type emptyDir'));
  return [
    ...ofVolume,
    ...(path === undefined || path === '' ? [fieldRequired(`${at}.path`)] : descendingPath(`${at}.path`, path)),
    ...(key === undefined || key === ''
      ? [fieldRequired(`${at}.key`)]
      : invalidAll(`${at}.key`, key, isRelaxedEnvVarName(key))),
  ];
}

function validateKeyRef(path: string, { name, key }: { name?: string; key: string }): FieldError[] {
  return [
    ...required(`${path}.name`, name),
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
  const subscript = /^(metadata\.(?:labels|annotations))\['(.*)'\]$/u.exec(fieldPath);
  if (subscript !== null) return [];
  if (!downwardFieldPaths.includes(fieldPath))
    return [
      fieldInvalid(
        `${path}.fieldPath`,
        fieldPath,
        `error converting fieldPath: field label not supported: ${fieldPath}`,
      ),
    ];
  return allowed.includes(fieldPath) ? [] : [fieldNotSupported(`${path}.fieldPath`, fieldPath, allowed)];
}

export function validateResourceFieldRef(
  path: string,
  { containerName, resource }: { containerName?: string; resource: string },
  { needsContainer }: { readonly needsContainer: boolean },
): FieldError[] {
  if (needsContainer && (containerName === undefined || containerName === ''))
    return [fieldRequired(`${path}.containerName`)];
  if (resource === undefined || resource === '') return [fieldRequired(`${path}.resource`)];
  return resourceFields.includes(resource) || /^(limits|requests)\.hugepages-/u.test(resource)
    ? []
    : [fieldNotSupported(`${path}.resource`, resource, resourceFields)];
}

function validateEnvFrom(path: string, { envFrom = [] }: Container): FieldError[] {
  return envFrom.flatMap(({ prefix, configMapRef, secretRef }, i) => {
    const at = `${path}[${i}]`;
    const errors: FieldError[] = [];
    if (prefix !== undefined && prefix !== '')
      errors.push(...invalidAll(`${at}.prefix`, prefix, isRelaxedEnvVarName(prefix)));
    if (configMapRef !== undefined) errors.push(...required(`${at}.configMapRef.name`, configMapRef.name));
    if (secretRef !== undefined) errors.push(...required(`${at}.secretRef.name`, secretRef.name));
    if (configMapRef === undefined && secretRef === undefined)
      errors.push(fieldInvalid(at, '', 'must specify one of: `configMapRef` or `secretRef`'));
    if (configMapRef !== undefined && secretRef !== undefined)
      errors.push(fieldInvalid(at, '', 'may not have more than one field specified at a time'));
    return errors;
  });
}

function validateVolumeMounts(
  path: string,
  { volumeMounts = [] }: Container,
  volumes: ReadonlySet<string>,
): FieldError[] {
  const paths = new Set<string>();
  return volumeMounts.flatMap((mount, i) => {
    const at = `${path}[${i}]`;
    const errors = required(`${at}.name`, mount.name);
    if (errors.length === 0 && !volumes.has(mount.name)) errors.push(fieldNotFound(`${at}.name`, mount.name));
    if (mount.mountPath === undefined || mount.mountPath === '') errors.push(fieldRequired(`${at}.mountPath`));
    else if (paths.has(mount.mountPath))
      errors.push(fieldInvalid(`${at}.mountPath`, mount.mountPath, 'must be unique'));
    paths.add(mount.mountPath);
    if (mount.subPath !== undefined && mount.subPath !== '')
      errors.push(...descendingPath(`${at}.subPath`, mount.subPath));
    if (mount.subPathExpr !== undefined && mount.subPathExpr !== '') {
      if (mount.subPath !== undefined && mount.subPath !== '')
        errors.push(
          fieldInvalid(`${at}.subPathExpr`, mount.subPathExpr, 'subPathExpr and subPath are mutually exclusive'),
        );
      errors.push(...descendingPath(`${at}.subPathExpr`, mount.subPathExpr));
    }
    errors.push(
      ...optionalOneOf(`${at}.mountPropagation`, mount.mountPropagation, ['Bidirectional', 'HostToContainer', 'None']),
    );
    return errors;
  });
}

/** Requires a relative path without `..` segments. */
export function descendingPath(path: string, value: string): FieldError[] {
  const errors: FieldError[] = [];
  if (value.startsWith('/')) errors.push(fieldInvalid(path, value, 'must be a relative path'));
  errors.push(...noBacksteps(path, value));
  return errors;
}

export function noBacksteps(path: string, value: string): FieldError[] {
  return value.split('/').includes('..') ? [fieldInvalid(path, value, "must not contain '..'")] : [];
}

const ID_MAX = 2_147_483_647;

export function validateId(path: string, value: number | undefined): FieldError[] {
  return value !== undefined && (value < 0 || value > ID_MAX)
    ? [fieldInvalid(path, value, `must be between 0 and ${ID_MAX}, inclusive`)]
    : [];
}

function validateSecurityContext(path: string, { securityContext }: Container): FieldError[] {
  if (securityContext === undefined) return [];
  const errors = [
    ...validateId(`${path}.runAsUser`, securityContext.runAsUser),
    ...validateId(`${path}.runAsGroup`, securityContext.runAsGroup),
    ...optionalOneOf(`${path}.procMount`, securityContext.procMount, ['Default', 'Unmasked']),
  ];
  if (securityContext.allowPrivilegeEscalation === false) {
    if (securityContext.privileged === true)
      errors.push(
        fieldInvalid(path, securityContext, 'cannot set `allowPrivilegeEscalation` to false and `privileged` to true'),
      );
    if ((securityContext.capabilities?.add ?? []).includes('CAP_SYS_ADMIN'))
      errors.push(
        fieldInvalid(
          path,
          securityContext,
          'cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN',
        ),
      );
  }
  return errors;
}
