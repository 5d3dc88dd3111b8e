/**
 * Sample rules for probing kernel support. The real planners generate them, so a probe needs the same kernel features as the
 * proxy mode itself. Addresses are from the documentation ranges (RFC 5737).
 */
import type { IpFamilyName } from '@naru/api';
import { checkPolicy } from './checked-policy.ts';
import { planPort, type PortRules } from './iptables-rules.ts';
import { IptablesTables } from './iptables-tables.ts';
import { planNetworkPolicies, type PolicyInput } from './network-policy.ts';
import { planRules } from './nftables-rules.ts';
import { NftablesTable } from './nftables-table.ts';
import { podEndpoints } from './policy-endpoints.ts';
import { replacePolicyTable } from './policy-table.ts';
import { planService } from './service-plan.ts';

/** One port with two endpoints, and one without any. */
const ports = planService({
  service: {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'probe', namespace: 'probe', uid: 'probe' },
    spec: {
      type: 'NodePort',
      clusterIP: '198.51.100.1',
      externalTrafficPolicy: 'Local',
      ports: [
        { name: 'served', port: 80, nodePort: 30_000 },
        { name: 'rejected', port: 81, nodePort: 30_001 },
      ],
    },
  },
  slices: [
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name: 'probe' },
      addressType: 'IPv4',
      ports: [{ name: 'served', port: 80 }],
      endpoints: ['192.0.2.1', '192.0.2.2'].map((address) => ({ addresses: [address], nodeName: 'probe' })),
    },
  ],
  node: { name: 'probe', zone: undefined },
});
const ruleOptions = { clusterCIDR: { IPv4: '192.0.2.0/24' }, masqueradeAll: false, hash: () => 'PROBE' };
const tableOptions = { family: 'IPv4', masqueradeBit: 14 } as const;

/** Commands for `nft --check` that probe support for the nftables mode. */
export function nftablesProbe(): readonly string[] {
  const table = new NftablesTable(tableOptions);
  table.set('probe/probe', planRules(ports, ruleOptions));
  return table.transaction(0);
}

/** Commands for `nft --check`: a pod that a NetworkPolicy isolates in both directions. */
export function networkPolicyProbe(): readonly string[] {
  const metadata = { name: 'probe', namespace: 'probe', uid: 'probe' };
  const spec = { podSelector: {}, policyTypes: ['Ingress', 'Egress'] };
  const input: PolicyInput = {
    nodeName: 'probe',
    podCIDRs: [],
    bridge: undefined,
    policies: [checkPolicy({ apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata, spec })],
    endpoints: podEndpoints({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { nodeName: 'probe', containers: [] },
      status: { podIP: '192.0.2.1' },
    }),
    namespaces: new Map(),
    dns: [],
    hash: (key) => key.replaceAll(/\W/gu, ''),
  };
  return replacePolicyTable('IPv4', planNetworkPolicies(input, 'IPv4'));
}

/**
 * Inputs for iptables-restore that add and remove the probe rules, because it has no dry run that reaches the kernel. The chains
 * have their own names and no built-in chain jumps to them, so they see no traffic.
 */
export function iptablesProbe(
  family: IpFamilyName,
  rules: readonly PortRules[] = ports.map((port) => planPort(port, ruleOptions)),
): { readonly add: string; readonly remove: string } {
  const tables = new IptablesTables({ ...tableOptions, family });
  tables.set('probe/probe', rules);
  const add = (tables.restore() ?? '').replaceAll('KUBE-', 'PROBE-');
  const remove = add.split('COMMIT\n').flatMap((table) => {
    const lines = table.split('\n').filter((line) => line.startsWith('*') || line.startsWith(':'));
    const chains = lines.flatMap((line) => /^:(\S+)/u.exec(line)?.[1] ?? []);
    return lines.length === 0 ? [] : [...lines, ...chains.map((chain) => `-X ${chain}`), 'COMMIT\n'];
  });
  return { add, remove: remove.join('\n') };
}
