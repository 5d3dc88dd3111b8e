/** Every combination of `ipFamilyPolicy`, `ipFamilies` and `clusterIPs`, on create and on update, in each kind of cluster. */
import { isDeepStrictEqual } from 'node:util';
import { familyOf, type Service } from '@naru/api';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import type { Answer, CorpusRequest, Json } from './request.ts';

const PATH = '/api/v1/namespaces/default/services';
const clusters = {
  ipv4: ['--service-cluster-ip-range=10.0.0.0/16'],
  ipv6: ['--service-cluster-ip-range=fd00::/64', '--advertise-address=2001:db8::1'],
  dual: ['--service-cluster-ip-range=10.0.0.0/16,fd00::/64'],
} as const;

interface FamilyRequest extends CorpusRequest {
  readonly cluster: keyof typeof clusters;
}

/** The addresses that requests name are in the static band, from which neither server allocates. */
const v4 = (n: number): string => `10.0.0.${100 + n}`;
const v6 = (n: number): string => `fd00::${(100 + n).toString(16)}`;
const named: ReadonlySet<string> = new Set(['None', ...Array.from({ length: 100 }, (_, n) => [v4(n), v6(n)]).flat()]);
const FREE = 99;

const withIps = (clusterIPs: readonly string[]): Json => ({ clusterIP: clusterIPs[0], clusterIPs });
const selector = { app: 'a' };
const service = (name: string, spec: Json): Json => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { ports: [{ port: 80 }], ...spec },
});

const policies = ['SingleStack', 'PreferDualStack', 'RequireDualStack'].map((ipFamilyPolicy) => ({ ipFamilyPolicy }));
const families = [['IPv4'], ['IPv6'], ['IPv4', 'IPv6'], ['IPv6', 'IPv4']].map((ipFamilies) => ({ ipFamilies }));

const combinations = (...choices: readonly (readonly Json[])[]): readonly Json[] =>
  choices.reduce((all, each) => all.flatMap((a) => [a, ...each.map((b) => ({ ...a, ...b }))]), [{}]);

const newSpecs: readonly Json[] = [
  ...combinations(policies, families, [
    ...[[v4(FREE)], [v6(FREE)], [v4(FREE), v6(FREE)], [v6(FREE), v4(FREE)]].map(withIps),
    { clusterIP: 'None' },
    { clusterIP: 'None', selector },
  ]),
  ...[
    ['None', v4(FREE)],
    [v4(FREE), 'None'],
    [v4(FREE), v4(0)],
    [v4(FREE), v6(FREE), v6(0)],
    [v4(FREE), 'x'],
  ].map(withIps),
  { clusterIPs: [v4(FREE)] },
  { clusterIP: v4(FREE), clusterIPs: [v6(FREE), v4(FREE)] },
  { ipFamilies: ['IPv4', 'IPv4'] },
  { ipFamilies: ['IPv5'] },
  { ipFamilyPolicy: 'DualStack' },
  ...[policies[0], families[1], { ipFamilies: ['IPv5'] }].map((each) => ({
    type: 'ExternalName',
    externalName: 'a.b',
    ...each,
  })),
];

const stored: Readonly<Record<string, Json>> = {
  ipv4: withIps([v4(1)]),
  ipv6: withIps([v6(2)]),
  prefer: { ...withIps([v4(3), v6(3)]), ipFamilyPolicy: 'PreferDualStack' },
  require: { ...withIps([v6(4), v4(4)]), ipFamilyPolicy: 'RequireDualStack' },
  headless: { clusterIP: 'None', selector },
  unmanaged: { clusterIP: 'None' },
  external: { type: 'ExternalName', externalName: 'a.b' },
};

/** A null in a merge patch is like a field that a PUT omits. */
function patchesOf({
  clusterIPs: [primary = v4(FREE)] = [],
  type,
}: {
  clusterIPs?: string[];
  type?: string;
}): readonly Json[] {
  const [same, other] = familyOf(primary) === 'IPv4' ? [v4(FREE - 1), v6(FREE)] : [v6(FREE - 1), v4(FREE)];
  const addresses = [
    { clusterIP: null, clusterIPs: null },
    { clusterIP: same },
    ...[[primary], [primary, other]].map(withIps),
  ];
  const external = { type: 'ExternalName', externalName: 'a.b' };
  const all = combinations([{ ipFamilyPolicy: null }, ...policies], [{ ipFamilies: null }, ...families], addresses);
  return type === undefined
    ? [
        ...all,
        { selector },
        { selector: null },
        { type: 'NodePort' },
        ...combinations(policies, families).map((each) => ({ ...each, ...external })),
      ]
    : all.map((each) => ({ ...each, type: 'ClusterIP', externalName: null }));
}

const requests: readonly FamilyRequest[] = [
  ...(['ipv4', 'ipv6', 'dual'] as const).flatMap((cluster) =>
    newSpecs.map((spec): FamilyRequest => {
      const name = `${cluster}: create ${JSON.stringify(spec)}`;
      return { cluster, name, method: 'POST', path: `${PATH}?dryRun=All`, body: service('new', spec) };
    }),
  ),
  ...Object.entries(stored).flatMap(([name, spec]): FamilyRequest[] => [
    { cluster: 'dual', name: `store ${name}`, method: 'POST', path: PATH, body: service(name, spec) },
    ...patchesOf(spec).map((patch): FamilyRequest => ({
      cluster: 'dual',
      name: `${name}: ${JSON.stringify(patch)}`,
      method: 'PATCH',
      path: `${PATH}/${name}?dryRun=All`,
      type: 'application/merge-patch+json',
      body: { spec: patch },
    })),
  ]),
];

/** An invalid value is left out of an error, because upstream shows the addresses that it has allocated by then. */
function summaryOf({ status, body }: Answer): Json {
  const { details, message } = body as {
    details?: { causes?: { field: string; message: string }[] };
    message?: string;
  };
  const errors = details?.causes?.map(
    (each) => `${each.field}: ${each.message.replace(/(?<= value): (?:\[.*?\]|".*?"|null)/u, '')}`,
  );
  if (status >= 400) return { status, errors: errors === undefined ? message : [...new Set(errors)] };
  const { clusterIP, clusterIPs, ipFamilies, ipFamilyPolicy } = (body as Service).spec ?? {};
  const addresses = clusterIPs?.map((each) => (named.has(each) ? each : `a new ${familyOf(each)} address`));
  return { status, ipFamilyPolicy, ipFamilies, addresses, isPrimaryFirst: clusterIP === clusterIPs?.[0] };
}

async function observe(side: Side, all: readonly FamilyRequest[]): Promise<Json[]> {
  const answers = new Map<FamilyRequest, Json>();
  for (const [cluster, own] of Map.groupBy(all, (each) => each.cluster)) {
    await using server = await ApiserverUnderTest.start(side, clusters[cluster]);
    for (const request of own) answers.set(request, summaryOf(await server.ask(request)));
  }
  return all.map((each) => answers.get(each) ?? {});
}

export const ipFamilyComparison: Comparison<FamilyRequest, Json> = {
  name: 'ip-families',
  setup: [upstreamSetup, clusters],
  requests,
  observe,
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges)
      if (!isDeepStrictEqual(ours, upstream)) t.strictSame(ours, upstream, request.name);
    const accepted = exchanges.filter(({ upstream }) => Number(upstream['status']) < 400).length;
    t.ok(
      accepted > exchanges.length / 5 && accepted < (exchanges.length * 4) / 5,
      `${accepted} of ${exchanges.length} are valid`,
    );
  },
};
