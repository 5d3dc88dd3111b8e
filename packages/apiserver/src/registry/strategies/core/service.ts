import {
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  isDns1123Subdomain,
  isHeadless,
  parseIp,
  pushAll,
  wellKnownAnnotations,
  type FieldError,
  type Service,
  type ServicePort,
} from '@naru/api';
import {
  cidr,
  dnsLabel,
  dnsSubdomain,
  eachOf,
  endpointAddress,
  immutableMessage,
  invalidAll,
  ipAddress,
  labelName,
  labelsOf,
  oneOf,
  optionalOneOf,
  portNumber,
  portNumberOrName,
  unique,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { protocols } from '../networking/protocols.ts';
import { setServiceDefaults } from './defaults.ts';
import { copyFields } from '../copy-fields.ts';
import { validateIpFamilies, validateIpFamiliesUpdate } from './service-families.ts';
import { keepAllocatedFields, needsHealthCheckNodePort } from './service-fields.ts';
import { serviceWarnings } from './service-warnings.ts';
import { loadBalancerWarnings } from '../warnings.ts';

type ServiceSpec = NonNullable<Service['spec']>;

const CLIENT_IP_TIMEOUT_SECONDS_MAX = 86_400;
const KUBELET_PORT = 10_250;
const sourceRangesAnnotation = wellKnownAnnotations.loadBalancerSourceRanges;
const serviceTypes = ['ClusterIP', 'ExternalName', 'LoadBalancer', 'NodePort'];
const trafficDistributions = ['PreferClose', 'PreferSameZone', 'PreferSameNode'];

const specOf = (object: Service): ServiceSpec => object.spec ?? {};

function validateService(object: Service): FieldError[] {
  const spec = specOf(object);
  const ports = spec.ports ?? [];
  const errors: FieldError[] = [];
  if (ports.length === 0 && !isHeadless(spec) && spec.type !== 'ExternalName') errors.push(fieldRequired('spec.ports'));
  pushAll(errors, [
    ...validateType(spec),
    ...validateSessionAffinity(spec),
    ...labelsOf('spec.selector', spec.selector),
  ]);
  pushAll(errors, eachOf('spec.externalIPs', spec.externalIPs, endpointAddress));
  pushAll(errors, [
    ...oneOf('spec.type', spec.type, serviceTypes),
    ...validatePorts(spec),
    ...validateSourceRanges(object, spec),
    ...validateTrafficPolicies(spec),
    ...validateHealthCheckNodePort(spec),
    ...validateIpFamilies(spec),
  ]);
  return errors;
}

function validateType(spec: ServiceSpec): FieldError[] {
  if (spec.type === 'LoadBalancer' || spec.type === 'NodePort') return validateExposed(spec, spec.type);
  if (spec.type !== 'ExternalName') return [];
  const errors: FieldError[] = [];
  const name = (spec.externalName ?? '').replace(/\.$/u, '');
  if (name === '') errors.push(fieldRequired('spec.externalName'));
  else pushAll(errors, invalidAll('spec.externalName', name, isDns1123Subdomain(name)));
  for (const field of ['clusterIPs', 'ipFamilies', 'ipFamilyPolicy'] as const) {
    const value = spec[field];
    if (typeof value === 'string' || (value ?? []).length > 0)
      errors.push(fieldForbidden(`spec.${field}`, 'may not be set for ExternalName services'));
  }
  return errors;
}

function validateExposed(spec: ServiceSpec, type: string): FieldError[] {
  const errors: FieldError[] = [];
  // Some cloud load balancers also open the Service port on the nodes, which would expose the kubelet.
  if (type === 'LoadBalancer')
    for (const [i, { port }] of (spec.ports ?? []).entries())
      if (port === KUBELET_PORT)
        errors.push(
          fieldInvalid(
            `spec.ports[${i}]`,
            port,
            `may not expose port ${KUBELET_PORT} externally since it is used by kubelet`,
          ),
        );
  if (isHeadless(spec))
    errors.push(fieldInvalid('spec.clusterIPs[0]', 'None', `may not be set to 'None' for ${type} services`));
  return errors;
}

/** Validates `loadBalancerSourceRanges` or, if that is empty, the legacy annotation. */
function validateSourceRanges({ metadata }: Service, spec: ServiceSpec): FieldError[] {
  const ranges = spec.loadBalancerSourceRanges ?? [];
  const annotation = metadata.annotations?.[sourceRangesAnnotation];
  if (ranges.length === 0 && annotation === undefined) return [];
  const path = ranges.length > 0 ? 'spec.LoadBalancerSourceRanges' : `metadata.annotations[${sourceRangesAnnotation}]`;
  const errors: FieldError[] = [];
  if (spec.type !== 'LoadBalancer') errors.push(fieldForbidden(path, "may only be used when `type` is 'LoadBalancer'"));
  for (const [i, range] of ranges.entries()) pushAll(errors, cidr(`${path}[${i}]`, range.trim()));
  if (ranges.length === 0 && annotation !== undefined && annotation.trim() !== '')
    pushAll(
      errors,
      annotation.split(',').flatMap((range) => cidr(path, range.trim())),
    );
  return errors;
}

function validateSessionAffinity(spec: ServiceSpec): FieldError[] {
  const errors = oneOf('spec.sessionAffinity', spec.sessionAffinity, ['ClientIP', 'None']);
  const path = 'spec.sessionAffinityConfig';
  if (spec.sessionAffinity === 'None' && spec.sessionAffinityConfig !== undefined)
    errors.push(fieldForbidden(path, 'must not be set when session affinity is None'));
  if (spec.sessionAffinity === 'ClientIP') {
    const seconds = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds;
    if (seconds === undefined)
      errors.push(fieldRequired(`${path}.clientIP.timeoutSeconds`, 'when session affinity type is ClientIP'));
    else if (seconds <= 0 || seconds > CLIENT_IP_TIMEOUT_SECONDS_MAX)
      errors.push(
        fieldInvalid(
          `${path}.clientIP.timeoutSeconds`,
          seconds,
          `must be greater than 0 and less than ${CLIENT_IP_TIMEOUT_SECONDS_MAX}`,
        ),
      );
  }
  return errors;
}

function validatePorts(spec: ServiceSpec): FieldError[] {
  const ports = spec.ports ?? [];
  const names = new Set<string>();
  const errors = ports.flatMap((port, i) => validatePort(`spec.ports[${i}]`, port, ports.length > 1, names));
  if (spec.type === 'ClusterIP') {
    for (const [i, { nodePort }] of ports.entries())
      if (nodePort !== undefined && nodePort !== 0)
        errors.push(fieldForbidden(`spec.ports[${i}].nodePort`, "may not be used when `type` is 'ClusterIP'"));
  }
  const numbers = new Set<string>();
  const nodePorts = new Set<string>();
  for (const [i, { protocol, port, nodePort = 0 }] of ports.entries()) {
    const nodeKey = `${protocol}/${nodePort}`;
    if (nodePort !== 0 && nodePorts.has(nodeKey)) errors.push(fieldDuplicate(`spec.ports[${i}].nodePort`, nodePort));
    nodePorts.add(nodeKey);
    const key = `${protocol}/${port}`;
    if (numbers.has(key)) errors.push(fieldDuplicate(`spec.ports[${i}]`, { port, protocol }));
    numbers.add(key);
  }
  return errors;
}

function validatePort(path: string, port: ServicePort, needsName: boolean, names: Set<string>): FieldError[] {
  const errors: FieldError[] = [];
  const name = port.name ?? '';
  if (name === '') {
    if (needsName) errors.push(fieldRequired(`${path}.name`));
  } else {
    pushAll(errors, dnsLabel(`${path}.name`, name));
    pushAll(errors, unique(`${path}.name`, name, names));
  }
  if (port.appProtocol !== undefined) pushAll(errors, labelName(`${path}.appProtocol`, port.appProtocol));
  pushAll(errors, [
    ...portNumber(`${path}.port`, port.port ?? 0),
    ...oneOf(`${path}.protocol`, port.protocol, protocols),
    ...portNumberOrName(`${path}.targetPort`, port.targetPort ?? 0),
  ]);
  return errors;
}

function validateTrafficPolicies(spec: ServiceSpec): FieldError[] {
  const errors: FieldError[] = [];
  if (spec.type !== 'LoadBalancer')
    for (const field of ['allocateLoadBalancerNodePorts', 'loadBalancerClass'] as const)
      if (spec[field] !== undefined)
        errors.push(fieldForbidden(`spec.${field}`, "may only be used when `type` is 'LoadBalancer'"));
  const isExternal =
    spec.type === 'NodePort' ||
    spec.type === 'LoadBalancer' ||
    (spec.type === 'ClusterIP' && (spec.externalIPs ?? []).length > 0);
  const external = spec.externalTrafficPolicy;
  if (external !== undefined && external !== '') {
    if (!isExternal)
      errors.push(
        fieldInvalid('spec.externalTrafficPolicy', external, 'may only be set for externally-accessible services'),
      );
    else pushAll(errors, optionalOneOf('spec.externalTrafficPolicy', external, ['Cluster', 'Local']));
  }
  pushAll(errors, optionalOneOf('spec.internalTrafficPolicy', spec.internalTrafficPolicy, ['Cluster', 'Local']));
  if (spec.loadBalancerClass !== undefined)
    pushAll(errors, labelName('spec.loadBalancerClass', spec.loadBalancerClass));
  return [...errors, ...optionalOneOf('spec.trafficDistribution', spec.trafficDistribution, trafficDistributions)];
}

function validateHealthCheckNodePort(spec: ServiceSpec): FieldError[] {
  const [path, port] = ['spec.healthCheckNodePort', spec.healthCheckNodePort ?? 0];
  if (port === 0) return [];
  return needsHealthCheckNodePort(spec)
    ? portNumber(path, port)
    : [
        fieldInvalid(
          path,
          port,
          "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'",
        ),
      ];
}

function validateServiceUpdate(object: Service, oldObject: Service): FieldError[] {
  const spec = specOf(object);
  const old = specOf(oldObject);
  const errors = validateIpFamiliesUpdate(spec, old);
  if (spec.type === 'LoadBalancer' && old.type === 'LoadBalancer' && spec.loadBalancerClass !== old.loadBalancerClass)
    errors.push(fieldInvalid('spec.loadBalancerClass', spec.loadBalancerClass ?? null, 'may not change once set'));
  const hasHealthCheck = needsHealthCheckNodePort(spec) && needsHealthCheckNodePort(old);
  // A Service that was stored without the port gets one on its next update.
  if (hasHealthCheck && (old.healthCheckNodePort ?? 0) !== 0 && spec.healthCheckNodePort !== old.healthCheckNodePort)
    errors.push(fieldForbidden('spec.healthCheckNodePort', immutableMessage));
  return [...errors, ...validateService(object)];
}

/** Validates `status.loadBalancer.ingress`, which only LoadBalancer Services may set. */
function validateStatus(object: Service): FieldError[] {
  const path = 'status.loadBalancer.ingress';
  const { ingress = [] } = object.status?.loadBalancer ?? {};
  if (specOf(object).type !== 'LoadBalancer')
    return ingress.length === 0 ? [] : [fieldForbidden(path, "may only be used when `spec.type` is 'LoadBalancer'")];
  return eachOf(path, ingress, (at, { ip = '', ipMode, hostname = '' }) => {
    const errors = ip === '' ? [] : ipAddress(`${at}.ip`, ip);
    if (ip === '' && ipMode !== undefined)
      errors.push(fieldForbidden(`${at}.ipMode`, 'may not be specified when `ip` is not set'));
    else pushAll(errors, optionalOneOf(`${at}.ipMode`, ipMode, ['Proxy', 'VIP']));
    if (hostname === '') return errors;
    pushAll(errors, dnsSubdomain(`${at}.hostname`, hostname));
    if (parseIp(hostname) !== undefined)
      errors.push(fieldInvalid(`${at}.hostname`, hostname, 'must be a DNS name, not an IP address'));
    return errors;
  });
}

function fillFields(spec: ServiceSpec): void {
  const address = spec.clusterIP ?? '';
  if (address !== '' && (spec.clusterIPs ?? []).length === 0) spec.clusterIPs = [address];
  // A valid policy is dropped, because it has no meaning without a cluster IP. Validation refuses any other.
  if (spec.type === 'ExternalName' && ['Cluster', 'Local'].includes(spec.internalTrafficPolicy ?? ''))
    delete spec.internalTrafficPolicy;
}

export const serviceStrategy: Strategy<Service> = {
  applyDefaults: setServiceDefaults,
  prepareForCreate(object) {
    object.status = { loadBalancer: {} };
    fillFields(specOf(object));
  },
  validate: validateService,
  prepareForUpdate(object, old) {
    copyFields(object, old, 'status');
    if (specOf(object).type !== 'LoadBalancer') object.status = { ...(object.status as object), loadBalancer: {} };
    keepAllocatedFields(specOf(object), specOf(old));
    fillFields(specOf(object));
  },
  validateUpdate: validateServiceUpdate,
  validateStatusUpdate: validateStatus,
  selectableFields: {
    'spec.clusterIP': (object) => specOf(object).clusterIP ?? '',
    'spec.type': (object) => specOf(object).type ?? '',
  },
  allowCreateOnUpdate: true,
  warnings: serviceWarnings,
  statusWarnings: loadBalancerWarnings,
};
