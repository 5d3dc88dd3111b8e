import {
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  fieldNotFound,
  fieldRequired,
  type FieldError,
} from '../field-error.ts';
import type { Container, PodSpec } from '../object.ts';
import { initAndRegularContainers, isSidecar } from '../pod-containers.ts';
import { pushAll } from '../push-all.ts';
import { isValidPortName } from '../validation.ts';
import { validateEnv, validateEnvFrom } from './environment.ts';
import {
  eachOf,
  invalidAll,
  oneOf,
  optionalOneOf,
  portNumber,
  required,
  requiredDnsLabel,
  tooMany,
  unique,
} from './field-rules.ts';
import { validateLifecycle, validateProbes } from './probes.ts';
import { validateClaimReferences, validateResourceRequirements } from './resource-requirements.ts';
import { validateSecurityContext } from './security-context.ts';
import { validateVolumeDevices, validateVolumeMounts, type Volumes } from './volume-mounts.ts';

const RESTART_RULES_MAX = 20;
const EXIT_CODES_MAX = 255;
export const pullPolicies = ['Always', 'IfNotPresent', 'Never'];
const protocols = ['SCTP', 'TCP', 'UDP'];

interface ContainerContext {
  readonly spec: PodSpec;
  readonly volumes: Volumes;
  /** The names in `spec.resourceClaims`. */
  readonly claims: ReadonlySet<string>;
  readonly path: string;
}

/** Validates the regular, init and ephemeral containers. */
export function validateContainers(context: ContainerContext): FieldError[] {
  const { spec, path } = context;
  const names = new Set<string>();
  const errors: FieldError[] = [];
  if ((spec.containers ?? []).length === 0) errors.push(fieldRequired(`${path}.containers`));
  for (const [i, container] of (spec.containers ?? []).entries()) {
    const at = `${path}.containers[${i}]`;
    pushAll(errors, validateContainer(at, container, context, names));
    pushAll(errors, validateLifecycle(at, container, spec.terminationGracePeriodSeconds));
    pushAll(errors, validateProbes(at, container));
    pushAll(errors, validateRestartRules(at, container));
    if (spec.hostNetwork === true) pushAll(errors, validateHostNetworkPorts(`${at}.ports`, container));
  }
  pushAll(errors, hostPortConflicts(spec.containers ?? [], `${path}.containers`));
  for (const [i, container] of (spec.initContainers ?? []).entries())
    pushAll(errors, validateInitContainer(`${path}.initContainers[${i}]`, container, context, names));
  return [...errors, ...validateEphemeralContainers(context, names)];
}

/** Fields forbidden in ephemeral containers, which have no resources of their own and are never probed or restarted. */
const notForEphemeral = [
  'lifecycle',
  'livenessProbe',
  'ports',
  'readinessProbe',
  'resources',
  'resizePolicy',
  'restartPolicy',
  'restartPolicyRules',
  'startupProbe',
] as const;

function validateEphemeralContainers(context: ContainerContext, names: Set<string>): FieldError[] {
  const { spec, path } = context;
  if (spec.ephemeralContainers === undefined) return [];
  const targets = new Set(initAndRegularContainers(spec).map((each) => each.name));
  return eachOf(`${path}.ephemeralContainers`, spec.ephemeralContainers, (at, container) => {
    const { targetContainerName: target = '', ...rest } = container;
    const errors = validateContainer(at, rest, context, names);
    if (target !== '' && !targets.has(target)) errors.push(fieldNotFound(`${at}.targetContainerName`, target));
    for (const field of notForEphemeral) {
      const value: unknown = container[field];
      if (
        value !== undefined &&
        (Object.keys(value as object).length > 0 || (field !== 'resources' && !Array.isArray(value)))
      )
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
  const errors = optionalOneOf(`${path}.restartPolicy`, restartPolicy, ['Always', 'Never', 'OnFailure']);
  if (rules.length > 0 && restartPolicy === undefined)
    errors.push(fieldRequired(`${path}.restartPolicy`, 'must specify restartPolicy when restart rules are used'));
  if (rules.length > RESTART_RULES_MAX)
    errors.push(tooMany(`${path}.restartPolicyRules`, rules.length, RESTART_RULES_MAX));
  for (const [i, { action, exitCodes }] of rules.entries()) {
    const at = `${path}.restartPolicyRules[${i}]`;
    pushAll(errors, oneOf(`${at}.action`, action, ['Restart', 'RestartAllContainers']));
    if (exitCodes === undefined) {
      errors.push(fieldRequired(`${at}.exitCodes`, 'must be specified'));
      continue;
    }
    const { operator, values = [] } = exitCodes;
    pushAll(errors, oneOf(`${at}.exitCodes.operator`, operator, ['In', 'NotIn']));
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
  pushAll(errors, hostPortConflicts([container], path.replace(/\[\d+\]$/u, '')));
  pushAll(errors, validateRestartRules(path, container));
  if (isSidecar(container)) {
    pushAll(errors, validateLifecycle(path, container, context.spec.terminationGracePeriodSeconds));
    pushAll(errors, validateProbes(path, container));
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
  { spec, volumes, claims }: ContainerContext,
  names: Set<string>,
): FieldError[] {
  const errors = requiredDnsLabel(`${path}.name`, container.name);
  if (errors.length === 0) pushAll(errors, unique(`${path}.name`, container.name, names));
  pushAll(errors, [
    ...required(`${path}.image`, container.image),
    ...oneOf(`${path}.terminationMessagePolicy`, container.terminationMessagePolicy, ['FallbackToLogsOnError', 'File']),
    ...validatePorts(`${path}.ports`, container),
    ...validateEnv(`${path}.env`, container, volumes),
    ...validateEnvFrom(`${path}.envFrom`, container),
    ...validateVolumeMounts(`${path}.volumeMounts`, container, volumes),
    ...validateVolumeDevices(`${path}.volumeDevices`, container, volumes),
    ...oneOf(`${path}.imagePullPolicy`, container.imagePullPolicy, pullPolicies),
    ...validateResourceRequirements(`${path}.resources`, container.resources),
    ...validateClaimReferences(`${path}.resources.claims`, container.resources, claims),
    ...validateResizePolicy(`${path}.resizePolicy`, container, spec.restartPolicy),
    ...validateSecurityContext(`${path}.securityContext`, container, spec),
  ]);
  return errors;
}

function validateResizePolicy(
  path: string,
  { resizePolicy = [] }: Container,
  podRestartPolicy: string | undefined,
): FieldError[] {
  const names = new Set<string>();
  return resizePolicy.flatMap(({ resourceName, restartPolicy }, i) => {
    const errors = unique(`${path}[${i}]`, resourceName, names);
    pushAll(errors, [
      ...oneOf(path, resourceName, ['cpu', 'memory']),
      ...oneOf(path, restartPolicy, ['NotRequired', 'RestartContainer']),
    ]);
    if (podRestartPolicy === 'Never' && restartPolicy !== 'NotRequired')
      errors.push(fieldInvalid(path, restartPolicy, "must be 'NotRequired' when pod `restartPolicy` is 'Never'"));
    return errors;
  });
}

function validatePorts(path: string, { ports = [] }: Container): FieldError[] {
  const errors: FieldError[] = [];
  const names = new Set<string>();
  for (const [i, port] of ports.entries()) {
    const at = `${path}[${i}]`;
    if (port.name !== undefined && port.name !== '') {
      const problems = invalidAll(`${at}.name`, port.name, isValidPortName(port.name));
      if (problems.length > 0) pushAll(errors, problems);
      else if (names.has(port.name)) errors.push(fieldDuplicate(`${at}.name`, port.name));
      names.add(port.name);
    }
    if (port.containerPort === undefined || port.containerPort === 0) errors.push(fieldRequired(`${at}.containerPort`));
    else pushAll(errors, portNumber(`${at}.containerPort`, port.containerPort));
    if (port.hostPort !== undefined && port.hostPort !== 0)
      pushAll(errors, portNumber(`${at}.hostPort`, port.hostPort));
    pushAll(errors, oneOf(`${at}.protocol`, port.protocol, protocols));
  }
  return errors;
}

function validateHostNetworkPorts(path: string, { ports = [] }: Container): FieldError[] {
  return ports.flatMap(({ hostPort = 0, containerPort }, i) =>
    hostPort === 0 || hostPort === containerPort
      ? []
      : [fieldInvalid(`${path}[${i}].hostPort`, hostPort, 'must match `containerPort` when `hostNetwork` is true')],
  );
}

function hostPortConflicts(containers: readonly Container[], path: string): FieldError[] {
  const seen = new Set<string>();
  const errors: FieldError[] = [];
  for (const [i, { ports = [] }] of containers.entries()) {
    for (const [j, { protocol, hostIP = '', hostPort = 0 }] of ports.entries()) {
      if (hostPort === 0) continue;
      const key = `${protocol}/${hostIP}/${hostPort}`;
      pushAll(errors, unique(`${path}[${i}].ports[${j}].hostPort`, key, seen));
    }
  }
  return errors;
}
