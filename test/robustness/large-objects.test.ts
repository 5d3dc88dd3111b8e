/** The synchronous work of the add-ons and kube-proxy on one object. Each size brings the object near its limit or the store's. */
import type { Ingress, Service, Stored } from '@naru/api';
import { encodeYaml } from '@naru/component/configuration';
import { listOf, mapOf, superlinearSteps, type GrowthScenario, type Measure } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { recordTypes } from '../../packages/cluster-dns/src/message/resource-record.ts';
import { lookUp } from '../../packages/cluster-dns/src/plan/cluster-names.ts';
import { newView } from '../../packages/cluster-dns/test/fixtures.ts';
import { PodHistories } from '../../packages/dashboard/src/model/pod-histories.ts';
import { summarize } from '../../packages/dashboard/src/model/summaries.ts';
import { RouteTable } from '../../packages/ingress/src/plan/ingress/route-table.ts';
import { hashName as hash } from '../../packages/kube-proxy/src/hash-name.ts';
import { AddressClaims } from '../../packages/kube-proxy/src/plan/address-claims.ts';
import { checkService } from '../../packages/kube-proxy/src/plan/checked-service.ts';
import { planPort } from '../../packages/kube-proxy/src/plan/iptables-rules.ts';
import { IptablesTables } from '../../packages/kube-proxy/src/plan/iptables-tables.ts';
import { planNetworkPolicies } from '../../packages/kube-proxy/src/plan/network-policy.ts';
import { planRules } from '../../packages/kube-proxy/src/plan/nftables-rules.ts';
import { NftablesTable } from '../../packages/kube-proxy/src/plan/nftables-table.ts';
import { planService } from '../../packages/kube-proxy/src/plan/service-plan.ts';
import { newService, newSlice } from '../../packages/kube-proxy/test/fixtures.ts';
import { inputOf, pod, policy } from '../../packages/kube-proxy/test/policy-fixtures.ts';
import { parseResourceMetrics } from '../../packages/metrics-server/src/plan/resource-metrics.ts';

const ip = (i: number): string => `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}`;
const ports = (n: number) => listOf(n, (i) => ({ name: `p${i}`, port: i + 1 }));
/** At 1,000, it has as many endpoints and ports as validation allows. */
const fullSlice = (n: number, more = {}) =>
  newSlice(
    listOf(n, (i) => ({ address: ip(i), ...more })),
    { ports: ports(20 * n) },
  );
const metadata = { name: 'a', namespace: 'default', uid: 'a' };
const backend = { service: { name: 'a', port: { number: 80 } } };
const paths = (n: number, path = (i: number) => `/${i}`) => ({
  rules: [{ http: { paths: listOf(n, (i) => ({ path: path(i), pathType: 'Prefix', backend })) } }],
});

async function ingress(
  measure: Measure,
  spec: NonNullable<Ingress['spec']>,
  nginx: Record<string, string> = {},
  path = '/1',
) {
  const annotations = Object.fromEntries(
    Object.entries(nginx).map(([key, value]) => [`nginx.ingress.kubernetes.io/${key}`, value]),
  );
  const object = { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { ...metadata, annotations }, spec };
  const table = await measure('build', () => new RouteTable([object]));
  await measure('match', () => table.match('a', path));
}

async function dns(measure: Measure, slice: ReturnType<typeof newSlice>) {
  const view = await measure('cache', () => newView([newService({ clusterIP: 'None' })], [slice]));
  const name = ['web', 'default', 'svc', 'local'];
  for (const type of ['A', 'SRV'] as const)
    await measure(type, () => lookUp({ name, type: recordTypes[type] }, view, { domain: ['local'], ttl: 5 }));
}

async function proxy(measure: Measure, spec: Service['spec'], slice = fullSlice(1)) {
  const service = newService({ clusterIP: '10.96.0.1', ports: ports(1), ...spec });
  const options = { family: 'IPv4', masqueradeBit: 14, masqueradeAll: false, clusterCIDR: {}, hash } as const;
  const plans = await measure('plan', () => {
    new AddressClaims().set('a', { ...checkService(service), created: '' });
    return planService({ service, slices: [slice], node: { name: 'a', zone: undefined } });
  });
  await measure('nftables', () => {
    const table = new NftablesTable(options);
    table.set('a', planRules(plans, options));
    return table.transaction(0);
  });
  await measure('iptables', () => {
    const tables = new IptablesTables(options);
    tables.set(
      'a',
      plans.map((plan) => planPort(plan, options)),
    );
    return tables.restore(new Map());
  });
}

async function networkPolicy(measure: Measure, from: readonly object[]) {
  const cluster = { networkPolicies: [policy({ ingress: [{ from }] })], pods: [pod('a', '10.244.0.2')] };
  await measure('plan', () => planNetworkPolicies(inputOf(cluster), 'IPv4'));
}

async function dashboard(measure: Measure, object: object, fields: readonly object[] = []) {
  const managedFields = fields.map((fieldsV1, i) => ({ manager: `m${i}`, fieldsV1 }));
  const after = { ...object, metadata: { ...metadata, managedFields } } as Stored;
  await measure('history', () => new PodHistories().observe({ before: undefined, after, atMs: 0 }));
  await measure('summary', () => summarize(after, () => ({ service: undefined, slices: [] })));
  await measure('YAML', () => encodeYaml(object));
}

const podWith = (container: object) => pod('a', ip(1), { containers: [{ name: 'a', ...container }] });

async function scrape(measure: Measure, containers: number) {
  const lines = ['cpu_usage_seconds_total', 'memory_working_set_bytes', 'start_time_seconds'].flatMap((metric) =>
    listOf(containers, (i) => `container_${metric}{container="c${i}",namespace="a",pod="a"} 1 1`),
  );
  await measure('parse', () => parseResourceMetrics(lines.join('\n'), 0));
}

const cases: readonly (readonly [name: string, size: number, GrowthScenario])[] = [
  ['ingress: paths', 15_000, (n, m) => ingress(m, paths(n))],
  [
    'ingress: protected regular expressions',
    15_000,
    (n, m) => ingress(m, paths(n), { 'use-regex': 'true', 'whitelist-source-range': '10.0.0.0/8' }),
  ],
  [
    'ingress: hosts and TLS entries',
    40_000,
    (n, m) =>
      ingress(m, {
        defaultBackend: backend,
        rules: listOf(n, (i) => ({ host: `h${i}` })),
        tls: listOf(n, () => ({ secretName: 'a' })),
      }),
  ],
  [
    'ingress: path segments',
    8000,
    (n, m) =>
      ingress(
        m,
        paths(1, () => '/a'.repeat(n)),
        {},
        '/b'.repeat(n),
      ),
  ],
  ['cluster-dns: endpoints and ports', 1000, (n, m) => dns(m, fullSlice(n))],
  ['cluster-dns: endpoints with one hostname', 1000, (n, m) => dns(m, fullSlice(n, { hostname: 'a' }))],
  ['kube-proxy: external IPs', 100_000, (n, m) => proxy(m, { externalIPs: listOf(n, ip) })],
  [
    'kube-proxy: ports',
    20_000,
    (n, m) => proxy(m, { ports: ports(n) }, newSlice([{ address: ip(1) }], { ports: ports(n) })),
  ],
  ['kube-proxy: endpoints and unused ports', 1000, (n, m) => proxy(m, {}, fullSlice(n))],
  [
    'kube-proxy: policy selectors',
    30_000,
    (n, m) =>
      networkPolicy(
        m,
        listOf(n, (i) => ({ podSelector: { matchLabels: { a: `${i}` } } })),
      ),
  ],
  [
    'kube-proxy: policy exceptions',
    80_000,
    (n, m) => networkPolicy(m, [{ ipBlock: { cidr: '10.0.0.0/8', except: listOf(n, (i) => `${ip(i)}/32`) } }]),
  ],
  ['metrics-server: containers', 10_000, (n, m) => scrape(m, n)],
  ['dashboard: arguments', 350_000, (n, m) => dashboard(m, podWith({ args: listOf(n, () => 'a') }))],
  ['dashboard: line breaks', 500_000, (n, m) => dashboard(m, podWith({ args: [`a${'\n'.repeat(n)}b`] }))],
  ['dashboard: spaces', 1_000_000, (n, m) => dashboard(m, podWith({ args: [`a${' '.repeat(n)}b\nc`] }))],
  [
    'dashboard: variables',
    20_000,
    (n, m) =>
      dashboard(m, podWith({ env: listOf(n, (i) => ({ name: `v${i}` })) }), [
        { 'f:spec': { 'f:containers': { 'k:{"name":"a"}': { 'f:env': mapOf(n, (i) => `k:{"name":"v${i}"}`, {}) } } } },
      ]),
  ],
  [
    'dashboard: endpoints and managers',
    1000,
    (n, m) =>
      dashboard(
        m,
        newSlice(listOf(n, (i) => ({ address: ip(i), targetRef: { uid: `${i}` } }))),
        listOf(5 * n, () => ({ 'f:endpoints': {} })),
      ),
  ],
];

for (const [name, size, scenario] of cases)
  await t.test(`${name} take linear time`, async (t) => {
    t.strictSame(await superlinearSteps(size, scenario), []);
  });
