import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  isDns1123Label,
  isDns1123Subdomain,
  isWildcardDns1123Subdomain,
  parseIp,
  pushAll,
  type FieldError,
  type Ingress,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import {
  dnsLabel,
  dnsSubdomain,
  domainPrefixedPath,
  eachOf,
  immutable,
  invalidAll,
  ipAddress,
  maxBytes,
  optionalOneOf,
  portNumber,
  portNumberOrName,
  requiredPathSegment,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { loadBalancerWarnings } from '../warnings.ts';

type Backend = Unvalidated<'V1IngressBackend'>;
type Reference = Unvalidated<'V1TypedLocalObjectReference'>;
type IngressSpec = Unvalidated<'V1IngressSpec'>;

function validateIngress(object: UnstructuredObject): FieldError[] {
  const spec = (object['spec'] ?? {}) as IngressSpec;
  const rules = spec.rules ?? [];
  const errors: FieldError[] = [];
  if (rules.length === 0 && spec.defaultBackend === undefined)
    errors.push(fieldInvalid('spec', null, 'either `defaultBackend` or `rules` must be specified'));
  if (spec.defaultBackend !== undefined) pushAll(errors, validateBackend('spec.defaultBackend', spec.defaultBackend));
  for (const [i, { host = '', http }] of rules.entries()) {
    const path = `spec.rules[${i}]`;
    if (host !== '') pushAll(errors, validateHost(`${path}.host`, host));
    if (http === undefined) continue;
    if ((http.paths ?? []).length === 0) errors.push(fieldRequired(`${path}.http.paths`));
    pushAll(errors, eachOf(`${path}.http.paths`, http.paths, validateIngressPath));
  }
  for (const [i, { hosts = [] }] of (spec.tls ?? []).entries())
    for (const [j, host] of hosts.entries()) pushAll(errors, validateHost(`spec.tls[${i}].hosts[${j}]`, host));
  for (const [i, { secretName = '' }] of (spec.tls ?? []).entries())
    if (secretName !== '') pushAll(errors, dnsSubdomain(`spec.tls[${i}].secretName`, secretName));
  if (spec.ingressClassName !== undefined)
    pushAll(errors, dnsSubdomain('spec.ingressClassName', spec.ingressClassName));
  return errors;
}

const hostProblems = (host: string): string[] =>
  host.includes('*') ? isWildcardDns1123Subdomain(host) : isDns1123Subdomain(host);

function validateHost(path: string, host: string, problemsOf = hostProblems): FieldError[] {
  if (parseIp(host) !== undefined) return [fieldInvalid(path, host, 'must be a DNS name, not an IP address')];
  return invalidAll(path, host, problemsOf(host));
}

const invalidPathSequences = ['//', '/./', '/../', '%2f', '%2F'];

const invalidPathSuffixes = ['/..', '/.'];

function validateIngressPath(
  path: string,
  { path: text = '', pathType, backend }: { path?: string; pathType?: string; backend?: Backend },
): FieldError[] {
  const errors: FieldError[] = [];
  if (pathType === undefined) return [fieldRequired(`${path}.pathType`, 'pathType must be specified')];
  pushAll(errors, optionalOneOf(`${path}.pathType`, pathType, ['Exact', 'ImplementationSpecific', 'Prefix']));
  if (pathType !== 'ImplementationSpecific' || text !== '') {
    if (!text.startsWith('/')) errors.push(fieldInvalid(`${path}.path`, text, 'must be an absolute path'));
    if (pathType !== 'ImplementationSpecific') {
      for (const each of invalidPathSequences)
        if (text.includes(each)) errors.push(fieldInvalid(`${path}.path`, text, `must not contain '${each}'`));
      for (const each of invalidPathSuffixes)
        if (text.endsWith(each)) errors.push(fieldInvalid(`${path}.path`, text, `cannot end with '${each}'`));
    }
  }
  pushAll(errors, validateBackend(`${path}.backend`, backend ?? {}));
  return errors;
}

function validateBackend(path: string, { service, resource }: Backend): FieldError[] {
  if (service !== undefined && resource !== undefined)
    return [fieldInvalid(path, '', 'cannot set both resource and service backends')];
  if (resource !== undefined) return validateReference(`${path}.resource`, resource);
  if (service === undefined) return [fieldInvalid(path, '', 'resource or service backend is required')];
  const name = service.name ?? '';
  const { name: portName = '', number = 0 } = service.port ?? {};
  const errors =
    name === ''
      ? [fieldRequired(`${path}.service.name`)]
      : invalidAll(`${path}.service.name`, name, isDns1123Label(name));
  if (portName !== '' && number !== 0) errors.push(fieldInvalid(path, '', 'cannot set both port name & port number'));
  else if (portName !== '') pushAll(errors, portNumberOrName(`${path}.service.port.name`, portName));
  else if (number === 0) errors.push(fieldRequired(path, 'port name or number is required'));
  else pushAll(errors, portNumber(`${path}.service.port.number`, number));
  return errors;
}

function validateReference(path: string, { apiGroup, kind, name }: Reference): FieldError[] {
  return [
    ...(apiGroup === undefined ? [] : dnsSubdomain(`${path}.apiGroup`, apiGroup)),
    ...requiredPathSegment(`${path}.kind`, kind),
    ...requiredPathSegment(`${path}.name`, name),
  ];
}

export const ingressStrategy: Strategy<Ingress> = {
  emptyStatus: { loadBalancer: {} },
  validate: validateIngress,
  validateStatusUpdate(object) {
    const { loadBalancer } = statusOf<{ loadBalancer: { ingress?: { ip?: string; hostname?: string }[] } }>(object);
    return eachOf('status.loadBalancer.ingress', loadBalancer?.ingress, (path, { ip = '', hostname = '' }) => [
      ...(ip === '' ? [] : ipAddress(`${path}.ip`, ip)),
      ...(hostname === '' ? [] : validateHost(`${path}.hostname`, hostname, isDns1123Subdomain)),
    ]);
  },
  warnings: ({ metadata, spec }, old) =>
    old === undefined &&
    metadata.annotations?.['kubernetes.io/ingress.class'] !== undefined &&
    spec?.ingressClassName === undefined
      ? [`annotation "kubernetes.io/ingress.class" is deprecated, please use 'spec.ingressClassName' instead`]
      : [],
  statusWarnings: loadBalancerWarnings,
};

type IngressClassSpec = Unvalidated<'V1IngressClassSpec'>;

const CONTROLLER_BYTES_MAX = 250;

function parameterErrors(parameters: Unvalidated<'V1IngressClassParametersReference'>): FieldError[] {
  const path = 'spec.parameters';
  const { scope, namespace } = parameters;
  const errors = [
    ...validateReference(path, parameters),
    ...optionalOneOf(`${path}.scope`, scope, ['Cluster', 'Namespace']),
  ];
  const [at, why] = [`${path}.namespace`, `\`parameters.scope\` is set to '${scope}'`];
  if (scope === 'Namespace')
    pushAll(errors, namespace === undefined ? [fieldRequired(at, why)] : dnsLabel(at, namespace));
  if (scope === 'Cluster' && namespace !== undefined) errors.push(fieldForbidden(at, why));
  return errors;
}

function validateIngressClass(object: UnstructuredObject): FieldError[] {
  const { controller, parameters } = specOf<IngressClassSpec>(object);
  return [
    ...maxBytes('spec.controller', controller, CONTROLLER_BYTES_MAX),
    ...domainPrefixedPath('spec.controller', controller),
    ...(parameters === undefined ? [] : parameterErrors(parameters)),
  ];
}

export const ingressClassStrategy: Strategy = {
  applyDefaults(object) {
    const { parameters } = specOf<IngressClassSpec>(object);
    if (parameters !== undefined) parameters.scope ??= 'Cluster';
  },
  validate: validateIngressClass,
  validateUpdate: (object, old) => [
    ...validateIngressClass(object),
    ...immutable(
      'spec.controller',
      specOf<IngressClassSpec>(object).controller,
      specOf<IngressClassSpec>(old).controller,
    ),
  ],
};
