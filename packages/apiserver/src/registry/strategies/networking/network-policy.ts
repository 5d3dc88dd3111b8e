import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  pushAll,
  type FieldError,
  type LabelSelector,
  type Model,
  type NetworkPolicy,
  type Unvalidated,
} from '@naru/api';
import {
  cidr,
  eachOf,
  isStrictSubset,
  optionalOneOf,
  portNumber,
  portNumberOrName,
  validateLabelSelector,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { cidrWarnings } from '../warnings.ts';

type PolicyPort = Unvalidated<'V1NetworkPolicyPort'>;
type PolicyPeer = Unvalidated<'V1NetworkPolicyPeer'>;

interface NetworkPolicySpec {
  podSelector?: LabelSelector;
  policyTypes?: string[];
  ingress?: { from?: PolicyPeer[]; ports?: PolicyPort[] }[];
  egress?: { to?: PolicyPeer[]; ports?: PolicyPort[] }[];
}

const peerWarnings = (path: string, peers: readonly Model<'V1NetworkPolicyPeer'>[] | undefined): string[] =>
  eachOf(path, peers, (at, { ipBlock }) => [
    ...cidrWarnings(`${at}.ipBlock.cidr`, ipBlock?.cidr),
    ...eachOf(`${at}.ipBlock.except`, ipBlock?.except, cidrWarnings),
  ]);

export const networkPolicyStrategy: Strategy<NetworkPolicy> = {
  applyDefaults(object) {
    const spec = (object['spec'] ??= {}) as NetworkPolicySpec;
    spec.podSelector ??= {};
    if ((spec.policyTypes ?? []).length === 0)
      spec.policyTypes = (spec.egress ?? []).length > 0 ? ['Ingress', 'Egress'] : ['Ingress'];
    for (const { ports } of [...(spec.ingress ?? []), ...(spec.egress ?? [])])
      for (const port of ports ?? []) port.protocol ??= 'TCP';
  },
  validate(object) {
    const spec = (object['spec'] ?? {}) as NetworkPolicySpec;
    const errors = validateLabelSelector('spec.podSelector', spec.podSelector);
    for (const [i, { from, ports }] of (spec.ingress ?? []).entries())
      pushAll(errors, validatePolicyRule(`spec.ingress[${i}]`, 'from', from, ports));
    for (const [i, { to, ports }] of (spec.egress ?? []).entries())
      pushAll(errors, validatePolicyRule(`spec.egress[${i}]`, 'to', to, ports));
    if ((spec.policyTypes ?? []).length > 2)
      errors.push(fieldInvalid('spec.policyTypes', spec.policyTypes, 'may not specify more than two policyTypes'));
    for (const [i, type] of (spec.policyTypes ?? []).entries())
      pushAll(errors, optionalOneOf(`spec.policyTypes[${i}]`, type, ['Ingress', 'Egress']));
    return errors;
  },
  warnings: ({ spec }) => [
    ...eachOf('spec.ingress', spec?.ingress, (path, { from }) => peerWarnings(`${path}.from`, from)),
    ...eachOf('spec.egress', spec?.egress, (path, { to }) => peerWarnings(`${path}.to`, to)),
  ],
};

function validatePolicyRule(
  path: string,
  direction: 'from' | 'to',
  peers: readonly PolicyPeer[] = [],
  ports: readonly PolicyPort[] = [],
): FieldError[] {
  const errors: FieldError[] = [];
  for (const [i, { protocol, port, endPort }] of ports.entries()) {
    const at = `${path}.ports[${i}]`;
    pushAll(errors, optionalOneOf(`${at}.protocol`, protocol, ['TCP', 'UDP', 'SCTP']));
    if (port !== undefined) pushAll(errors, portNumberOrName(`${at}.port`, port));
    if (endPort === undefined) continue;
    pushAll(errors, portNumber(`${at}.endPort`, endPort));
    if (port === undefined) errors.push(fieldRequired(`${at}.port`, 'must be specified when endPort is set'));
    else if (typeof port === 'string')
      errors.push(fieldInvalid(`${at}.endPort`, endPort, 'may not be specified when `port` is non-numeric'));
    else if (endPort < port)
      errors.push(fieldInvalid(`${at}.endPort`, endPort, 'must be greater than or equal to `port`'));
  }
  for (const [i, { podSelector, namespaceSelector, ipBlock }] of peers.entries()) {
    const at = `${path}.${direction}[${i}]`;
    pushAll(errors, [
      ...validateLabelSelector(`${at}.podSelector`, podSelector),
      ...validateLabelSelector(`${at}.namespaceSelector`, namespaceSelector),
    ]);
    if (ipBlock !== undefined) {
      pushAll(errors, validateIpBlock(`${at}.ipBlock`, ipBlock));
      if (podSelector !== undefined || namespaceSelector !== undefined)
        errors.push(fieldForbidden(at, 'may not specify both ipBlock and another peer'));
    } else if (podSelector === undefined && namespaceSelector === undefined)
      errors.push(fieldRequired(at, 'must specify a peer'));
  }
  return errors;
}

function validateIpBlock(
  path: string,
  { cidr: outer = '', except = [] }: NonNullable<PolicyPeer['ipBlock']>,
): FieldError[] {
  if (outer === '') return [fieldRequired(`${path}.cidr`)];
  const errors = cidr(`${path}.cidr`, outer);
  if (errors.length > 0) return errors;
  return eachOf(`${path}.except`, except, (at, inner) =>
    isStrictSubset(inner, outer) === false
      ? [fieldInvalid(at, inner, 'must be a strict subset of `cidr`')]
      : cidr(at, inner),
  );
}
