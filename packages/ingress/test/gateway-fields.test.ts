// The manual's table of the Gateway API's standard channel says what a plan does with each field.
import { readFileSync } from 'node:fs';
import t from '@naru/testkit/tap';
import { planGateways, type GatewayInput } from '../src/plan/gateway/attachment.ts';
import { HttpRouteTable } from '../src/plan/gateway/http-route-table.ts';
import { gatewayController } from '../src/plan/gateway/objects.ts';
import { apiVersion } from './gateway-fixtures.ts';

const headers = { set: [{ name: 'a', value: 'b' }] };
const filters = [
  { type: 'RequestHeaderModifier', requestHeaderModifier: headers },
  { type: 'ResponseHeaderModifier', responseHeaderModifier: headers },
];
const route = (rules: object[]) => ({ parentRefs: [{ name: 'it' }], hostnames: ['it.test'], rules });
const rule = { name: 'it', matches: [{}], backendRefs: [{ name: 'it', namespace: 'far', port: 443 }], filters };
const others = [
  { type: 'RequestRedirect', requestRedirect: {} },
  { type: 'URLRewrite', urlRewrite: {} },
];

/** Specs that have every implemented field. */
const specs = {
  GatewayClass: { controllerName: gatewayController, description: 'it' },
  Gateway: {
    gatewayClassName: 'it',
    addresses: [{ value: '192.0.2.1' }],
    infrastructure: { labels: {}, annotations: {} },
    listeners: [
      {
        name: 'it',
        port: 443,
        protocol: 'HTTPS',
        hostname: 'it.test',
        allowedRoutes: {},
        tls: { certificateRefs: [{ name: 'it' }] },
      },
    ],
  },
  HTTPRoute: route([{ ...rule, timeouts: { request: '1s' }, filters: [...filters, ...others] }]),
  GRPCRoute: route([rule]),
  ReferenceGrant: {
    from: ['HTTPRoute', 'GRPCRoute'].map((kind) => ({
      group: 'gateway.networking.k8s.io',
      kind,
      namespace: 'default',
    })),
    to: [{ group: '', kind: 'Service' }],
  },
  BackendTLSPolicy: {
    targetRefs: [{ group: '', kind: 'Service', name: 'it' }],
    validation: {
      hostname: 'it.test',
      subjectAltNames: [{ type: 'Hostname', hostname: 'it.test' }],
      caCertificateRefs: [],
      wellKnownCACertificates: 'System',
    },
  },
};
type Kind = keyof typeof specs;
type Json = Record<string, unknown>;

/** The object that has a field, taking the first item of each list on the way, and the field's name. */
function locate(spec: object, path: string): readonly [Json, string] {
  const names = path.split('.');
  const parent = names.slice(0, -1).reduce((object, name) => [(object[name] ??= {})].flat()[0] as Json, spec as Json);
  return [parent, names.at(-1) ?? ''];
}

/** Plans the specs with one more field, and sends a request. @param field a filter type, `PATH` or `PATH: VALUE` */
function outcomeWith(kind: Kind, field: string): string {
  const all = structuredClone(specs);
  const isFilter = /^[A-Z]/u.test(field);
  const [path = '', value = { some: 'value' }] = field.split(': ');
  const [parent, name] = locate(all[kind], isFilter ? 'rules.filters' : path);
  const isPresent = isFilter ? JSON.stringify(parent[name]).includes(`"${field}"`) : name in parent && path === field;
  if (!isPresent) parent[name] = isFilter ? [{ type: field }] : value;
  const object = (of: Kind, namespace = 'default') => ({
    apiVersion,
    kind: of,
    metadata: { name: 'it', uid: of, namespace },
    spec: all[of],
  });
  const routeKind = kind === 'GRPCRoute' ? kind : 'HTTPRoute';
  const { gateways } = planGateways({
    classes: [object('GatewayClass', '')],
    gateways: [object('Gateway')],
    routes: [{ kind: routeKind, route: object(routeKind) }],
    policies: [object('BackendTLSPolicy', 'far')],
    grantsIn: () => [object('ReferenceGrant', 'far')],
    routeKinds: [routeKind],
    ports: { HTTP: [80], HTTPS: [443] },
    sharedAddresses: [],
    hasOwnAddresses: true,
    serviceOf: () => undefined,
    clusterRanges: undefined,
    labelsOf: () => ({}),
    hasCertificate: () => true,
    servicePort: () => ({}),
  } as unknown as GatewayInput);
  const listeners = gateways.get('default/it')?.listeners.filter(({ isServed }) => isServed) ?? [];
  const request = { method: 'POST', host: 'it.test', path: '/a/b', query: '', isEncrypted: true };
  const found = new HttpRouteTable(listeners, () => 0).match({
    ...request,
    headers: { 'content-type': 'application/grpc' },
  });
  if (found === undefined) return 'not accepted';
  if (found.backend === undefined) return `answers ${found.refusal?.status ?? (kind === 'GRPCRoute' ? 503 : 500)}`;
  return isPresent && found.transport?.tls !== undefined ? 'implemented' : 'ignored';
}

await t.test('each field is implemented, fails its requests, or is ignored, as the manual says', async (t) => {
  const page = readFileSync(new URL('../../../docs/reference/gateway-api.md', import.meta.url), 'utf8');
  const rows = [...page.matchAll(/^\| (\w+) +\| (`[^|]*)\| ([^|]*)\|$/gmu)];
  t.same(new Set(rows.map(([, kind]) => kind)), new Set(Object.keys(specs)));
  for (const [, kind, cell = '', support = ''] of rows)
    for (const [, field = ''] of cell.matchAll(/`([^`]+)`/gu))
      t.equal(outcomeWith(kind as Kind, field), support.trim(), `${kind} ${field}`);
});
