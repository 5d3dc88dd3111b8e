/**
 * fast-check generators of unusual networking objects, defaulted as a component reads them from the API. Names, labels and port names
 * come from small pools, so the objects refer to each other. They live in the namespaces `odd` and `odd-2`, and use host names under
 * `odd.invalid`: a test puts its healthy neighbour elsewhere.
 */
import type {
  EndpointSlice,
  Ingress,
  Namespace,
  NetworkPolicy,
  Node,
  ObjectMeta,
  Pod,
  Service,
  Stored,
} from '@naru/api';
import fc, { type Arbitrary } from 'fast-check';

export interface OddObjectOptions {
  /** Whether to include values that the API refuses, but that a stored object may have. Default: true. */
  readonly legacy?: boolean;
  /** The only well-formed address and port of endpoints. A test that connects to endpoints must set this to its own server. */
  readonly backend?: { readonly address: string; readonly port: number };
  /** The node under test. Most pods and endpoints are on it. Default: `node-1`. */
  readonly nodeName?: string;
}

/** Objects of one kind have distinct names. */
export interface OddCluster {
  readonly namespaces: Stored<Namespace>[];
  readonly services: Stored<Service>[];
  readonly endpointSlices: Stored<EndpointSlice>[];
  readonly ingresses: Stored<Ingress>[];
  readonly networkPolicies: Stored<NetworkPolicy>[];
  readonly pods: Stored<Pod>[];
  readonly nodes: Stored<Node>[];
}

export interface OddObjects {
  readonly service: Arbitrary<Stored<Service>>;
  readonly endpointSlice: Arbitrary<Stored<EndpointSlice>>;
  readonly ingress: Arbitrary<Stored<Ingress>>;
  readonly networkPolicy: Arbitrary<Stored<NetworkPolicy>>;
  readonly pod: Arbitrary<Stored<Pod>>;
  readonly node: Arbitrary<Stored<Node>>;
  readonly cluster: Arbitrary<OddCluster>;
}

const NAMESPACES = ['odd', 'odd-2'];
const LONGEST_LABEL = 'l'.repeat(63);
/** Text that is syntax in rule files, headers, zone files or JavaScript objects. */
const AWKWARD_TEXT = [
  '',
  ' ',
  'a b',
  'a\nb',
  'a\r\nb: c',
  '"',
  '} ; #',
  '$x',
  '\\',
  '\0',
  '한글',
  '__proto__',
  'x'.repeat(300),
];
const NOT_ADDRESSES = [
  'not an address',
  '10.244.0',
  '10.244.0.256',
  '10.244.0.01',
  '10.244.0.1/24',
  'fe80::1%eth0',
  '[fd00::1]',
];
const SPECIAL_ADDRESSES = [
  '127.0.0.1',
  '0.0.0.0',
  '169.254.0.1',
  '224.0.0.1',
  '::1',
  '::',
  'fe80::1',
  '::ffff:10.244.0.1',
  'FD00:0::A',
];
const POD_ADDRESSES = { IPv4: ['10.244.0.2', '10.244.0.3', '10.244.1.2'], IPv6: ['fd00:244::2', 'fd00:244::3'] };
const DOMAINS = [
  'db.odd.invalid',
  `${`${LONGEST_LABEL}.`.repeat(3)}odd.invalid`,
  'a.odd.svc.cluster.local',
  'b.odd.svc.cluster.local',
];
const LONG_LABEL_DOMAIN = `${'l'.repeat(70)}.odd.invalid`;
const CIDRS = ['0.0.0.0/0', '10.244.0.0/16', '10.244.0.0/24', '10.244.0.2/32', '::/0', 'fd00:244::/64'];
const NOT_CIDRS = [
  '10.244.0.1/16',
  '10.244.0.0',
  '10.244.0.0/33',
  '10.244.0.0/-1',
  '010.244.0.0/16',
  '::ffff:10.0.0.0/104',
];

const list = <T>(item: Arbitrary<T>, maxLength = 3, minLength = 0): Arbitrary<T[]> =>
  fc.array(item, { minLength, maxLength });
const pick = <const T>(values: readonly T[]): Arbitrary<T> => fc.constantFrom(...values);

type Model = Readonly<Record<string, Arbitrary<unknown>>>;

/** An object with all `required` fields and some of the `optional` ones. */
function fields(required: Model, optional: Model = {}): Arbitrary<Record<string, unknown>> {
  const sometimes = Object.entries(optional).map(([name, value]) => [
    name,
    fc.option(value, { nil: undefined, freq: 2 }),
  ]);
  return fc
    .record({ ...(Object.fromEntries(sometimes) as Model), ...required })
    .map((all) => Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)));
}

/** The generators of scalar fields and metadata. */
function valuesOf({ legacy = true, backend, nodeName = 'node-1' }: OddObjectOptions) {
  /** Mostly an accepted value, so that one bad field does not hide the rest of the object. */
  const either = <const T>(accepted: readonly T[], refused: readonly T[]): Arbitrary<T> =>
    legacy
      ? fc.oneof({ arbitrary: pick(accepted), weight: 5 }, { arbitrary: pick(refused), weight: 1 })
      : pick(accepted);
  const notPorts = [0, -1, 65_536, 80_800, 2 ** 31 - 1];
  const malformed = [...NOT_ADDRESSES, ...AWKWARD_TEXT];
  const address = (accepted: readonly string[]) => either(accepted, [...malformed, ...SPECIAL_ADDRESSES]);
  const labels = pick<Record<string, string>>([
    {},
    { app: 'a' },
    { app: 'b' },
    { app: 'a', 'odd.invalid/tier': '' },
    { constructor: 'a' },
  ]);
  const expression = fc.oneof(
    fields({
      key: pick(['app', 'constructor']),
      operator: pick(['In', 'NotIn']),
      values: either<string[]>([['a'], ['a', 'b', '']], [[]]),
    }),
    fields({ key: pick(['app', 'constructor']), operator: either(['Exists', 'DoesNotExist'], ['Other', '']) }),
  );
  const name = pick(['a', 'b', 'constructor', LONGEST_LABEL]);
  const metadata = (required: Model = {}, optional: Model = {}) =>
    fields(
      {
        name,
        namespace: pick(['odd', ...NAMESPACES]),
        creationTimestamp: pick(['2024-01-01T00:00:00Z', '2025-01-01T00:00:00Z']),
        ...required,
      },
      { labels, ...optional },
    );
  return {
    either,
    address,
    labels,
    name,
    metadata,
    port: either([80, 53, 1, 8080, 65_535], notPorts),
    nodePort: either([30_000, 30_001, 32_767], [...notPorts, 22]),
    portName: either(['http', 'dns', 'constructor'], AWKWARD_TEXT),
    protocol: either(['TCP', 'TCP', 'UDP', 'SCTP'], ['tcp', 'ICMP', '']),
    cidr: either(CIDRS, [...NOT_CIDRS, ...AWKWARD_TEXT]),
    nodeName: pick([nodeName, nodeName, 'odd-node', 'missing-node']),
    selector: fields({}, { matchLabels: labels, matchExpressions: list(expression, 2) }),
    endpointPort: either(backend === undefined ? [80, 53, 1, 8080, 65_535] : [backend.port], notPorts),
    endpointAddress: (type: 'IPv4' | 'IPv6' | 'FQDN') => {
      if (type === 'FQDN') return either(DOMAINS, [LONG_LABEL_DOMAIN, ...malformed]);
      if (backend !== undefined) return either([backend.address], malformed);
      return either(POD_ADDRESSES[type], [
        ...malformed,
        ...SPECIAL_ADDRESSES,
        ...POD_ADDRESSES.IPv4,
        ...POD_ADDRESSES.IPv6,
      ]);
    },
  };
}

type Values = ReturnType<typeof valuesOf>;

function kindOf<T>(apiVersion: string, kind: string, body: Arbitrary<Record<string, unknown>>): Arbitrary<T> {
  return body.map((object) => {
    const metadata = object['metadata'] as ObjectMeta;
    const uid = [kind, metadata.namespace, metadata.name].join('-');
    // A copy, because the pools are shared between runs.
    return structuredClone({
      apiVersion,
      kind,
      ...object,
      metadata: { ...metadata, uid, resourceVersion: '1', generation: 1 },
    }) as T;
  });
}

function serviceOf(v: Values): Arbitrary<Stored<Service>> {
  const ports = (more: Model) =>
    fc.uniqueArray(
      fields(
        { port: v.port, protocol: v.protocol, targetPort: fc.oneof(v.port, v.portName), ...more },
        { name: v.portName, appProtocol: pick(['kubernetes.io/h2c', 'https', 'x']) },
      ),
      { minLength: 1, maxLength: 3, selector: (port) => port['name'] },
    );
  const withFamilies = (clusterIPs: string[]) => ({
    clusterIP: clusterIPs[0],
    clusterIPs,
    ipFamilies: clusterIPs.map((ip) => (ip.includes(':') ? 'IPv6' : 'IPv4')),
    ipFamilyPolicy: clusterIPs.length > 1 ? 'RequireDualStack' : 'SingleStack',
  });
  const clusterIP = v.address(['10.96.7.1', '10.96.7.2', '10.96.7.3', '10.96.7.4']);
  const allocated = fc.oneof(
    list(clusterIP, 1, 1),
    fc.tuple(clusterIP, pick(['fd00:96::1'])),
    pick([['fd00:96::2']]).map((ips) => [...ips]),
  );
  const affinity = fc.oneof(
    pick([{ sessionAffinity: 'None' }]),
    v.either([1, 10_800, 86_400], [0, -1, 2 ** 31 - 1]).map((timeoutSeconds) => ({
      sessionAffinity: 'ClientIP',
      sessionAffinityConfig: { clientIP: { timeoutSeconds } },
    })),
  );
  const trafficPolicy = v.either(['Cluster', 'Local'], ['', 'Other']);
  const externalIP = v.address(['192.0.2.1', '192.0.2.2', '2001:db8::1', '10.96.7.1', '10.244.0.2']);
  const optional = {
    selector: v.labels,
    externalIPs: list(externalIP, 2),
    publishNotReadyAddresses: fc.boolean(),
    trafficDistribution: pick(['PreferClose', 'PreferSameNode']),
  };
  const spec = (type: string, ips: Arbitrary<string[]>, required: Model, more: Model = {}) =>
    fc
      .tuple(fields({ internalTrafficPolicy: trafficPolicy, ...required }, { ...optional, ...more }), ips, affinity)
      .map(([rest, clusterIPs, sticky]) => ({ type, ...withFamilies(clusterIPs), ...sticky, ...rest }));
  const external = { ports: ports({ nodePort: v.nodePort }), externalTrafficPolicy: trafficPolicy };
  const externalName = v.either(
    [...DOMAINS, 'db.odd.invalid.', LONG_LABEL_DOMAIN],
    ['.', 'a..odd.invalid', `${DOMAINS[1]}.`.repeat(2), ...AWKWARD_TEXT],
  );
  const ranges = fc.oneof(
    list(v.cidr).map((cidrs) => cidrs.join(', ')),
    v.either([''], AWKWARD_TEXT),
  );
  const balancer = fields({}, { ip: externalIP, hostname: pick(DOMAINS), ipMode: pick(['VIP', 'Proxy']) });
  return kindOf(
    'v1',
    'Service',
    fields({
      metadata: v.metadata(
        {},
        {
          annotations: fields(
            {},
            {
              'service.beta.kubernetes.io/load-balancer-source-ranges': ranges,
              'service.kubernetes.io/topology-mode': pick(['Auto', ...AWKWARD_TEXT]),
            },
          ),
        },
      ),
      spec: fc.oneof(
        spec('ClusterIP', allocated, { ports: ports({}) }),
        spec('ClusterIP', fc.constant<string[]>(['None']), {}, { ports: ports({}) }),
        spec('NodePort', allocated, external),
        spec('LoadBalancer', allocated, external, {
          healthCheckNodePort: v.nodePort,
          loadBalancerSourceRanges: list(fc.oneof(v.cidr, pick([' 10.1.0.0/16 ']))),
        }),
        fields({ type: pick(['ExternalName']), externalName, sessionAffinity: pick(['None']) }, { ports: ports({}) }),
      ),
      status: fields({ loadBalancer: fields({}, { ingress: list(balancer, 2) }) }),
    }),
  );
}

function endpointSliceOf(v: Values): Arbitrary<Stored<EndpointSlice>> {
  const owner = v.name.map((name) => ({ 'kubernetes.io/service-name': name }));
  const hints = fields(
    {},
    { forZones: pick([[{ name: 'z1' }], [{ name: 'z2' }], []]), forNodes: list(fields({ name: v.nodeName }), 1) },
  );
  const slice = (addressType: 'IPv4' | 'IPv6' | 'FQDN') => {
    const endpoint = fields(
      {
        addresses: list(v.endpointAddress(addressType), 2, 1).chain((addresses) => v.either([addresses], [[]])),
        conditions: fields({}, { ready: fc.boolean(), serving: fc.boolean(), terminating: fc.boolean() }),
      },
      {
        hostname: v.either(['h', 'constructor', LONGEST_LABEL], ['a.b', 'H', ...AWKWARD_TEXT]),
        nodeName: v.nodeName,
        zone: pick(['z1', ...AWKWARD_TEXT]),
        hints,
        targetRef: fields({}, { kind: pick(['Pod', 'Other']), namespace: pick(NAMESPACES), name: v.name }),
      },
    );
    const port = fields({
      name: fc.oneof(pick(['']), v.portName),
      protocol: v.protocol,
      port: fc.option(v.endpointPort, { nil: undefined }),
    });
    return fields({
      metadata: v.metadata({ labels: fc.option(owner, { nil: undefined }) }),
      addressType: pick([addressType]),
      // Go writes an empty list without `omitempty` as null.
      endpoints: fc.option(list(endpoint), { freq: 10 }),
      ports: fc.option(fc.uniqueArray(port, { maxLength: 3, selector: (each) => each['name'] }), { freq: 10 }),
    });
  };
  return kindOf(
    'discovery.k8s.io/v1',
    'EndpointSlice',
    fc.oneof(slice('IPv4'), slice('IPv4'), slice('IPv6'), slice('FQDN')),
  );
}

function ingressOf(v: Values): Arbitrary<Stored<Ingress>> {
  const backend = fc.oneof(
    {
      weight: 5,
      arbitrary: fields({
        service: fields({ name: v.name, port: fc.oneof(fields({ number: v.port }), fields({ name: v.portName })) }),
      }),
    },
    v.either<object>(
      [{ resource: { apiGroup: 'odd.invalid', kind: 'Bucket', name: 'a' } }],
      [{}, { service: { name: 'a' } }],
    ),
  );
  const host = v.either(
    ['a.odd.invalid', 'b.odd.invalid', '*.odd.invalid', LONG_LABEL_DOMAIN],
    ['A.odd.invalid', '*.*.odd.invalid', 'a.odd.invalid:80', 'a\nb.odd.invalid'],
  );
  const path = fields({
    path: v.either(
      ['/', '/a', '/a/', '/한글', '/a b', '/%', '/%zz', '/a?b#c', '/(a+)+$', '/(', '/a(/|$)(.*)', '/a\nb'],
      ['', 'a', '//', '/a/../b'],
    ),
    pathType: v.either(['Prefix', 'Exact', 'ImplementationSpecific'], ['Other']),
    backend,
  });
  const annotated: Record<string, readonly string[]> = {
    'rewrite-target': ['/', '/$2', '/$9', 'http://a.odd.invalid/'],
    'use-regex': ['true', 'false'],
    'ssl-redirect': ['true', 'false'],
    'backend-protocol': ['HTTP', 'HTTPS', 'GRPC', 'FCGI'],
    'proxy-body-size': ['0', '1m', '-1', '99999999999g'],
    'proxy-read-timeout': ['1', '0', '-1', '60s', '99999999999'],
    'auth-type': ['basic', 'digest'],
    'auth-secret': ['a', 'odd-2/a'],
    'auth-realm': ['Realm'],
    'whitelist-source-range': [...CIDRS, ...NOT_CIDRS],
    'enable-cors': ['true'],
    'cors-allow-origin': ['*', 'https://*.odd.invalid'],
    'cors-allow-headers': ['a, b'],
    affinity: ['cookie'],
    'session-cookie-name': ['route', 'a=b;'],
    canary: ['true'],
    'canary-weight': ['0', '50', '101', '-1'],
    'configuration-snippet': ['return 200;'],
  };
  const annotation = fc.oneof(
    ...Object.entries(annotated).map(([name, values]) =>
      fc.tuple(pick([`nginx.ingress.kubernetes.io/${name}`]), fc.oneof(pick(values), pick(AWKWARD_TEXT))),
    ),
  );
  const rule = fields({ host, http: fc.option(fields({ paths: list(path, 3, 1) }), { nil: undefined }) });
  return kindOf(
    'networking.k8s.io/v1',
    'Ingress',
    fields({
      metadata: v.metadata({}, { annotations: list(annotation, 4).map((entries) => Object.fromEntries(entries)) }),
      spec: fields(
        { rules: list(rule, 3, 1) },
        {
          ingressClassName: pick(['naru', 'naru', 'missing']),
          defaultBackend: backend,
          tls: list(fields({}, { hosts: list(host, 2), secretName: v.name }), 2),
        },
      ),
      status: pick([
        { loadBalancer: {} },
        { loadBalancer: { ingress: [{ ip: '192.0.2.1' }, { hostname: 'db.odd.invalid' }] } },
      ]),
    }),
  );
}

function networkPolicyOf(v: Values): Arbitrary<Stored<NetworkPolicy>> {
  const port = fc.oneof(
    fields({ protocol: v.protocol }, { port: fc.oneof(v.port, v.portName) }),
    fields({
      protocol: v.protocol,
      port: v.either<number | string>([1, 80], ['http', 65_536]),
      endPort: v.either([80, 65_535], [0, -1, 65_536, 2 ** 31 - 1]),
    }),
  );
  const peer = fc.oneof(
    fields({ ipBlock: fields({ cidr: v.cidr }, { except: list(v.cidr, 2) }) }),
    fields({ podSelector: v.selector }, { namespaceSelector: v.selector }),
    fields({ namespaceSelector: v.selector }),
  );
  const rules = (direction: string) => list(fields({}, { [direction]: list(peer), ports: list(port) }), 2);
  const policyTypes = v.either<string[]>([['Ingress'], ['Egress'], ['Ingress', 'Egress']], [[], ['Other']]);
  return kindOf(
    'networking.k8s.io/v1',
    'NetworkPolicy',
    fields({
      metadata: v.metadata(),
      spec: fields({ podSelector: v.selector, policyTypes }, { ingress: rules('from'), egress: rules('to') }),
    }),
  );
}

function podOf(v: Values): Arbitrary<Stored<Pod>> {
  const port = fields({ containerPort: v.port, protocol: v.protocol }, { name: v.portName });
  const container = (name: string, more: Model = {}) =>
    list(fields({ name: pick([name]), image: pick(['i']), ...more }, { ports: list(port) }), 1, 1);
  const ipv4 = v.address([...POD_ADDRESSES.IPv4, '127.0.0.1']);
  const ipv6 = v.address(POD_ADDRESSES.IPv6);
  const addresses = fc.oneof(fc.tuple(), fc.tuple(ipv4), fc.tuple(ipv4), fc.tuple(ipv6), fc.tuple(ipv4, ipv6));
  const status = fields(
    { phase: pick(['Running', 'Running', 'Pending', 'Succeeded', 'Failed', 'Unknown']) },
    {
      conditions: list(fields({ type: pick(['Ready']), status: pick(['True', 'False', '']) }), 1),
      hostIP: v.address(['192.0.2.10']),
    },
  );
  return kindOf(
    'v1',
    'Pod',
    fields({
      metadata: v.metadata(
        { name: fc.oneof(v.name, pick(['a.b', `${LONGEST_LABEL}.${LONGEST_LABEL}`])) },
        { deletionTimestamp: pick(['2025-06-01T00:00:00Z']) },
      ),
      spec: fields(
        { containers: container('main'), nodeName: fc.option(v.nodeName, { nil: undefined }) },
        {
          initContainers: container('sidecar', { restartPolicy: pick(['Always']) }),
          hostNetwork: pick([false, false, true]),
          hostname: v.name,
          subdomain: v.name,
        },
      ),
      status: fc
        .tuple(status, addresses)
        .map(([rest, ips]) =>
          ips.length === 0 ? rest : { ...rest, podIP: ips[0], podIPs: ips.map((ip) => ({ ip })) },
        ),
    }),
  );
}

function nodeOf(v: Values): Arbitrary<Stored<Node>> {
  // The API does not validate a node's addresses.
  const address = fields({
    type: pick(['InternalIP', 'InternalIP', 'ExternalIP', 'Hostname', 'Other']),
    address: fc.oneof(
      pick(['192.0.2.10', '192.0.2.11', '2001:db8::10']),
      pick([...NOT_ADDRESSES, ...SPECIAL_ADDRESSES, ...AWKWARD_TEXT]),
    ),
  });
  return kindOf(
    'v1',
    'Node',
    fields({
      metadata: fields(
        { name: v.nodeName.filter((name) => name !== 'missing-node') },
        { labels: fields({}, { 'topology.kubernetes.io/zone': pick(['z1', 'z2', '']) }) },
      ),
      spec: list(v.cidr, 2).map((podCIDRs) => (podCIDRs.length === 0 ? {} : { podCIDR: podCIDRs[0], podCIDRs })),
      status: fields(
        {},
        {
          addresses: list(address),
          conditions: list(fields({ type: pick(['Ready']), status: pick(['True', 'False', 'Unknown']) }), 1),
        },
      ),
    }),
  );
}

/** Use with a fixed seed: `fc.assert(fc.property(oddObjects().cluster, …), { seed: 1 })`, or `fc.sample`. */
export function oddObjects(options: OddObjectOptions = {}): OddObjects {
  const v = valuesOf(options);
  const kinds = {
    service: serviceOf(v),
    endpointSlice: endpointSliceOf(v),
    ingress: ingressOf(v),
    networkPolicy: networkPolicyOf(v),
    pod: podOf(v),
    node: nodeOf(v),
  };
  const some = <T extends Stored>(kind: Arbitrary<T>, maxLength = 5): Arbitrary<T[]> =>
    fc.uniqueArray(kind, { maxLength, selector: ({ metadata }) => metadata.uid });
  const namespace = (name: string) =>
    kindOf<Stored<Namespace>>(
      'v1',
      'Namespace',
      v.labels.map((labels) => ({ metadata: { name, labels: { ...labels, 'kubernetes.io/metadata.name': name } } })),
    );
  const cluster = fc.record(
    {
      namespaces: fc.tuple(...NAMESPACES.map(namespace)),
      services: some(kinds.service),
      endpointSlices: some(kinds.endpointSlice),
      ingresses: some(kinds.ingress),
      networkPolicies: some(kinds.networkPolicy),
      pods: some(kinds.pod),
      nodes: some(kinds.node, 2),
    },
    { noNullPrototype: true },
  );
  return { ...kinds, cluster };
}
