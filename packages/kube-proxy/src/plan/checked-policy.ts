/** Parses NetworkPolicies. A stored one may be invalid, so nothing in a spec is taken on trust. */
import {
  type Model,
  cidrCovers,
  labelSelectorFrom,
  namespaceOf,
  parseCidr,
  type Cidr,
  type NetworkPolicy,
  type Selector,
} from '@naru/api';
import { checkedPort, checkedProtocol, checkedRange, outermost, type Port, type Protocol } from './checked-values.ts';

export const directions = ['Ingress', 'Egress'] as const;
export type Direction = (typeof directions)[number];

export type PolicyPeer =
  /** The `except` ranges are inside `cidr` and do not overlap. */
  | { readonly kind: 'block'; readonly cidr: Cidr; readonly except: readonly Cidr[] }
  /** Without `namespaces`, the pods are those of the policy's namespace. */
  | { readonly kind: 'pods'; readonly pods: Selector; readonly namespaces: Selector | undefined };

export type PolicyPort = { readonly protocol: Protocol } & (
  | { readonly kind: 'any' }
  | { readonly kind: 'range'; readonly first: Port; readonly last: Port }
  | { readonly kind: 'named'; readonly name: string }
);

/** An empty list matches every peer, or every port. */
export interface PolicyRule {
  readonly peers: readonly PolicyPeer[];
  readonly ports: readonly PolicyPort[];
}

export interface CheckedPolicy {
  readonly namespace: string;
  readonly name: string;
  readonly pods: Selector;
  /** Has an entry for each direction in which the policy isolates its pods. */
  readonly rules: ReadonlyMap<Direction, readonly PolicyRule[]>;
  /** The invalid parts, each with its consequence. */
  readonly problems: readonly string[];
}

type WireEgress = NonNullable<NonNullable<NetworkPolicy['spec']>['egress']>[number];
type WirePeer = NonNullable<WireEgress['to']>[number];
type WirePort = NonNullable<WireEgress['ports']>[number];
type WireRule = WireEgress & Model<'V1NetworkPolicyIngressRule'>;

/**
 * Never throws, and fails closed: an invalid rule allows nothing, and a policy with an invalid `podSelector` isolates its whole
 * namespace and allows nothing.
 */
export function checkPolicy(policy: NetworkPolicy): CheckedPolicy {
  const { spec } = policy;
  const problems: string[] = [];
  const attempt = <T>(consequence: string, parse: () => T): T | undefined => {
    try {
      return parse();
    } catch (error) {
      problems.push(`${consequence}: ${(error as Error).message}`);
      return undefined;
    }
  };
  const pods = attempt('spec.podSelector is invalid, so the policy isolates all pods of the namespace', () =>
    labelSelectorFrom(spec?.podSelector ?? {}),
  );
  const types = attempt('spec.policyTypes is invalid, so the policy applies to both directions', () => typesOf(policy));
  const rulesOf = (direction: Direction): readonly PolicyRule[] => {
    const [field, side] = direction === 'Ingress' ? (['ingress', 'from'] as const) : (['egress', 'to'] as const);
    return ((spec?.[field] ?? []) as readonly WireRule[]).flatMap(
      (rule, i) =>
        attempt(`spec.${field}[${i}] is invalid and allows no traffic`, () => ({
          peers: (rule[side] ?? []).map(checkPeer),
          ports: (rule.ports ?? []).map(checkPort),
        })) ?? [],
    );
  };
  return {
    namespace: namespaceOf(policy),
    name: policy.metadata.name ?? '',
    pods: pods ?? labelSelectorFrom({}),
    rules: new Map((types ?? directions).map((each) => [each, pods === undefined ? [] : rulesOf(each)])),
    problems,
  };
}

function typesOf({ spec }: NetworkPolicy): readonly Direction[] {
  const given = spec?.policyTypes ?? [];
  if (given.length === 0) return (spec?.egress ?? []).length > 0 ? directions : ['Ingress'];
  const unknown = given.find((type) => !directions.some((each) => each === type));
  if (unknown !== undefined) throw new Error(`unknown type ${JSON.stringify(unknown)}`);
  return directions.filter((each) => given.includes(each));
}

function checkPeer({ ipBlock, podSelector, namespaceSelector }: WirePeer): PolicyPeer {
  const hasSelector = podSelector !== undefined || namespaceSelector !== undefined;
  if (hasSelector === (ipBlock !== undefined)) throw new Error('a peer must have either an ipBlock or selectors');
  if (ipBlock === undefined) {
    const namespaces = namespaceSelector === undefined ? undefined : labelSelectorFrom(namespaceSelector);
    return { kind: 'pods', pods: labelSelectorFrom(podSelector ?? {}), namespaces };
  }
  const cidr = checkCidr(ipBlock.cidr);
  const except = (ipBlock.except ?? []).map((text) => {
    const inner = checkCidr(text);
    if (!cidrCovers(cidr, inner)) throw new Error(`${text} is not inside ${ipBlock.cidr}`);
    return inner;
  });
  return { kind: 'block', cidr, except: outermost(except) };
}

function checkCidr(text: string): Cidr {
  const cidr = parseCidr(checkedRange(text) ?? '');
  if (cidr === undefined) throw new Error(`${JSON.stringify(text)} is not a CIDR`);
  return cidr;
}

function checkPort({ protocol: given, port, endPort }: WirePort): PolicyPort {
  const protocol = checkedProtocol(given);
  if (protocol === undefined) throw new Error(`unknown protocol ${JSON.stringify(given)}`);
  if (port === undefined || (typeof port === 'string' && !/^\d+$/u.test(port))) {
    if (endPort !== undefined) throw new Error('endPort needs a numeric port');
    return port === undefined ? { kind: 'any', protocol } : { kind: 'named', protocol, name: port };
  }
  const [first, last] = [checkPortNumber(Number(port)), checkPortNumber(endPort ?? Number(port))];
  if (last < first) throw new Error(`endPort ${last} is less than port ${first}`);
  return { kind: 'range', protocol, first, last };
}

function checkPortNumber(number: number): Port {
  const port = checkedPort(number);
  if (port === undefined) throw new Error(`port ${number} is not between 1 and 65535`);
  return port;
}
