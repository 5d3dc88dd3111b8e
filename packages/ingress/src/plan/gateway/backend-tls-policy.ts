/** Compiles BackendTLSPolicies, and finds the one that applies to a Service port. */
import { isDns1123Subdomain, keyOf, namespaceOf, type Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import type { BackendTls, CertificateSource } from '../model/backend-tls.ts';
import { byAge, type Backend } from '../model/route.ts';
import { no, yes, type Finding } from './finding.ts';
import type { BackendTLSPolicy } from './objects.ts';
import type { Referents } from './references.ts';
import { check } from './rule-values.ts';

export interface PlannedPolicy {
  /** Undefined if the policy is invalid. Its backends are then not reached at all. */
  readonly tls: BackendTls | undefined;
  /** The Accepted=False condition, unless it depends on the contents of a ConfigMap. */
  problem: Finding | undefined;
  readonly sources: readonly CertificateSource[];
  /** One message for each CA reference that is not a ConfigMap. */
  readonly invalidKinds: readonly string[];
  /** The keys of the Gateways that have a route to one of its targets. */
  readonly ancestors: Set<string>;
}

/** The section of a policy for all ports of a Service. */
const WHOLE = '';
/** The section of a policy for a port that the Service does not have. A typo must not leave a port without TLS. */
const UNKNOWN = '?';

export class BackendTlsPolicies {
  /** By key. */
  readonly all = new Map<string, PlannedPolicy>();
  /** By `NAMESPACE/SERVICE SECTION`, oldest first. */
  readonly #byTarget = new Map<string, PlannedPolicy[]>();

  constructor(policies: readonly Stored<BackendTLSPolicy>[], { servicePort }: Pick<Referents, 'servicePort'>) {
    for (const policy of policies.toSorted(byAge)) {
      const planned = compilePolicy(policy);
      this.all.set(keyOf(policy), planned);
      for (const { name, sectionName } of serviceTargetsOf(policy)) {
        const isKnown = sectionName === WHOLE || servicePort(namespaceOf(policy), name, sectionName) !== undefined;
        if (!isKnown)
          planned.problem ??= no('Accepted', 'TargetNotFound', `Service ${name} has no port ${sectionName}`);
        const key = `${namespaceOf(policy)}/${name} ${isKnown ? sectionName : UNKNOWN}`;
        const older = this.#byTarget.get(key) ?? [];
        if (older.length > 0 && older[0] !== planned)
          planned.problem ??= no('Accepted', 'Conflicted', `an older BackendTLSPolicy applies to Service ${name}`);
        this.#byTarget.set(key, [...older, planned]);
      }
    }
  }

  /** The policies that target a port, and the settings of the one that wins. */
  find(
    { namespace, service }: Backend,
    portName: string | undefined,
  ): { readonly policies: readonly PlannedPolicy[]; readonly tls: BackendTls | 'invalid' | undefined } {
    const at = (section: string): readonly PlannedPolicy[] =>
      this.#byTarget.get(`${namespace}/${service} ${section}`) ?? [];
    const known = [...(portName ? at(portName) : []), ...at(WHOLE)];
    const policies = [...known, ...at(UNKNOWN)];
    return { policies, tls: policies.length === 0 ? undefined : (known[0]?.tls ?? 'invalid') };
  }
}

function serviceTargetsOf({ spec }: BackendTLSPolicy): { readonly name: string; readonly sectionName: string }[] {
  const refs: readonly (BackendTLSPolicy['spec']['targetRefs'][number] | null)[] = Array.isArray(spec?.targetRefs)
    ? spec.targetRefs
    : [];
  return refs.flatMap((ref) => {
    const { group = '', kind, name, sectionName } = ref ?? {};
    if (group !== '' || kind !== 'Service' || typeof name !== 'string') return [];
    return [{ name, sectionName: typeof sectionName === 'string' ? sectionName : WHOLE }];
  });
}

const isName = (name: unknown): name is string => typeof name === 'string' && isDns1123Subdomain(name).length === 0;

/** Never throws. */
function compilePolicy(policy: BackendTLSPolicy): PlannedPolicy {
  const ancestors = new Set<string>();
  try {
    const { validation, options = {} } = policy.spec;
    const { caCertificateRefs = [], wellKnownCACertificates = '', hostname, subjectAltNames = [] } = validation;
    check(Object.keys(options).length === 0, 'spec.options is not supported');
    check(isName(hostname), 'validation.hostname must be a DNS name');
    check(
      wellKnownCACertificates === (caCertificateRefs.length > 0 ? '' : 'System'),
      'validation needs either caCertificateRefs or wellKnownCACertificates: System',
    );
    const sources: CertificateSource[] = [];
    const invalidKinds: string[] = [];
    for (const { group = '', kind, name } of caCertificateRefs) {
      check(isName(name), 'each of caCertificateRefs needs a valid name');
      if (group === '' && kind === 'ConfigMap') sources.push({ kind, namespace: namespaceOf(policy), name });
      else invalidKinds.push(`${name} has the kind ${kind}, which is not supported; use a core ConfigMap`);
    }
    const [dnsNames, uris]: [string[], string[]] = [subjectAltNames.length === 0 ? [hostname] : [], []];
    for (const each of subjectAltNames) {
      const name = each.type === 'Hostname' ? each.hostname : each.type === 'URI' ? each.uri : undefined;
      check(typeof name === 'string' && /^[!-~]+$/u.test(name), 'each of subjectAltNames needs a Hostname or a URI');
      (each.type === 'URI' ? uris : dnsNames).push(String(name));
    }
    const tls = { sources, verification: { dnsNames, uris }, serverName: hostname };
    return { tls: invalidKinds.length === 0 ? tls : undefined, problem: undefined, sources, invalidKinds, ancestors };
  } catch (error) {
    const problem = no('Accepted', 'Invalid', messageOf(error));
    return { tls: undefined, problem, sources: [], invalidKinds: [], ancestors };
  }
}

/** @param invalidSources one message for each of the policy's ConfigMaps that is missing or invalid */
export function policyFindings(
  { problem, sources, invalidKinds }: PlannedPolicy,
  invalidSources: readonly string[],
): Finding[] {
  const message = [...invalidKinds, ...invalidSources].join('; ');
  if (message === '') return [problem ?? yes('Accepted'), yes('ResolvedRefs')];
  const accepted =
    invalidSources.length < sources.length ? yes('Accepted') : no('Accepted', 'NoValidCACertificate', message);
  return [
    problem ?? accepted,
    no('ResolvedRefs', invalidKinds.length > 0 ? 'InvalidKind' : 'InvalidCACertificateRef', message),
  ];
}
