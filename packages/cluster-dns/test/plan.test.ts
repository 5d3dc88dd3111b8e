import t from '@naru/testkit/tap';
import { parseName, recordTypes, type RecordData } from '../src/message/resource-record.ts';
import { lookUp } from '../src/plan/cluster-names.ts';
import { newService, newSlice, newView } from './fixtures.ts';

const zone = { domain: ['cluster', 'local'], ttl: 5 };

const view = newView(
  [
    newService('web', {
      clusterIP: '10.96.0.7',
      clusterIPs: ['10.96.0.7', 'fd00::7'],
      ports: [{ name: 'http', port: 80 }],
    }),
    newService('db', { clusterIP: 'None', clusterIPs: ['None'], ports: [{ name: 'sql', port: 5432 }] }),
    newService('bare', { clusterIP: 'None' }),
    newService('idle', { clusterIP: 'None', ports: [{ name: 'sql', port: 5432 }] }),
    newService('shop', { type: 'ExternalName', externalName: 'shop.example.com.' }),
    {
      ...newService('kube-dns', { clusterIP: '10.96.0.10' }),
      metadata: { name: 'kube-dns', namespace: 'kube-system', uid: 'kube-dns' },
    },
  ],
  [
    newSlice('web', [{ addresses: ['10.244.1.2'] }]),
    newSlice(
      'db',
      [
        { addresses: ['10.244.1.3'], hostname: 'db-0', conditions: { ready: true } },
        { addresses: ['10.244.2.4'], conditions: {} },
        { addresses: ['10.244.2.5'], hostname: 'db-2', conditions: { ready: false } },
      ],
      {
        ports: [
          { name: 'sql', port: 5432, protocol: 'TCP' },
          { name: 'stats', port: 9, protocol: 'UDP' },
        ],
      },
    ),
    newSlice('db', [{ addresses: ['fd00::1:3'], hostname: 'db-0' }], { addressType: 'IPv6' }),
    newSlice('bare', [{ addresses: ['10.244.1.9'], hostname: 'a' }], { ports: [] }),
  ],
);

function text(data: RecordData): string {
  switch (data.type) {
    case 'A':
    case 'AAAA':
      return data.address;
    case 'TXT':
      return data.text;
    case 'SRV':
      return `${data.priority} ${data.weight} ${data.port} ${data.target.join('.')}`;
    case 'SOA':
      return data.primary.join('.');
    default:
      return data.target.join('.');
  }
}

/** The records of a name and type, or the reason why there are none. */
function ask(type: keyof typeof recordTypes, name: string): string {
  const finding = lookUp({ name: parseName(name), type: recordTypes[type] }, view, zone);
  switch (finding.kind) {
    case 'found':
      return finding.answers.map(({ data }) => text(data)).join(', ');
    case 'alias':
      return `-> ${finding.target.join('.')}`;
    default:
      return finding.kind;
  }
}

await t.test('names resolve as in the Kubernetes DNS specification', async (t) => {
  const table: readonly (readonly [keyof typeof recordTypes, string, string])[] = [
    ['TXT', 'dns-version.cluster.local', '1.1.0'],
    ['SOA', 'cluster.local', 'ns.dns.cluster.local'],
    ['NS', 'cluster.local', 'ns.dns.cluster.local'],
    ['A', 'ns.dns.cluster.local', '10.96.0.10'],
    ['A', 'cluster.local', ''],
    // With a ClusterIP.
    ['A', 'web.default.svc.cluster.local', '10.96.0.7'],
    ['A', 'Web.Default.SVC.cluster.LOCAL', '10.96.0.7'],
    ['AAAA', 'web.default.svc.cluster.local', 'fd00::7'],
    ['SRV', '_http._tcp.web.default.svc.cluster.local', '0 100 80 web.default.svc.cluster.local'],
    ['SRV', 'web.default.svc.cluster.local', '0 100 80 web.default.svc.cluster.local'],
    ['A', '_http._tcp.web.default.svc.cluster.local', ''],
    ['SRV', '_http._udp.web.default.svc.cluster.local', 'nxDomain'],
    ['SRV', '_other._tcp.web.default.svc.cluster.local', 'nxDomain'],
    ['TXT', 'web.default.svc.cluster.local', ''],
    ['A', '10-244-1-2.web.default.svc.cluster.local', '10.244.1.2'],
    ['PTR', '7.0.96.10.in-addr.arpa', 'web.default.svc.cluster.local'],
    ['PTR', `7.0.0.0.${'0.'.repeat(24)}0.0.d.f.ip6.arpa`, 'web.default.svc.cluster.local'],
    // Headless.
    ['A', 'db.default.svc.cluster.local', '10.244.1.3, 10.244.2.4'],
    ['AAAA', 'db.default.svc.cluster.local', 'fd00::1:3'],
    ['A', 'db-0.db.default.svc.cluster.local', '10.244.1.3'],
    ['AAAA', 'db-0.db.default.svc.cluster.local', 'fd00::1:3'],
    ['A', '10-244-2-4.db.default.svc.cluster.local', '10.244.2.4'],
    ['A', 'db-2.db.default.svc.cluster.local', 'nxDomain'],
    [
      'SRV',
      '_sql._tcp.db.default.svc.cluster.local',
      '0 50 5432 db-0.db.default.svc.cluster.local, 0 50 5432 10-244-2-4.db.default.svc.cluster.local',
    ],
    ['PTR', '3.1.244.10.in-addr.arpa', 'db-0.db.default.svc.cluster.local'],
    ['A', 'bare.default.svc.cluster.local', '10.244.1.9'],
    ['A', 'idle.default.svc.cluster.local', 'nxDomain'],
    // ExternalName.
    ['A', 'shop.default.svc.cluster.local', '-> shop.example.com'],
    ['CNAME', 'shop.default.svc.cluster.local', 'shop.example.com'],
    ['A', 'x.shop.default.svc.cluster.local', 'nxDomain'],
    // Pods by address.
    ['A', '10-244-9-9.default.pod.cluster.local', '10.244.9.9'],
    ['AAAA', 'fd00--9.default.pod.cluster.local', 'fd00::9'],
    ['A', '10-244-9-9.nowhere.pod.cluster.local', 'nxDomain'],
    ['A', '10-244-9-999.default.pod.cluster.local', 'nxDomain'],
    // The ancestors of a name exist too, as empty non-terminals.
    ['A', 'svc.cluster.local', ''],
    ['A', 'default.svc.cluster.local', ''],
    ['A', 'nowhere.svc.cluster.local', 'nxDomain'],
    ['A', 'web.nowhere.svc.cluster.local', 'nxDomain'],
    ['A', 'none.default.svc.cluster.local', 'nxDomain'],
    ['A', 'example.com.default.svc.cluster.local', 'nxDomain'],
    ['A', 'a._http._tcp.web.default.svc.cluster.local', 'nxDomain'],
    ['A', 'other.cluster.local', 'nxDomain'],
    // Others'.
    ['A', 'example.com', 'elsewhere'],
    ['A', 'notcluster.local', 'elsewhere'],
    ['PTR', '1.1.1.1.in-addr.arpa', 'elsewhere'],
    ['PTR', '10.in-addr.arpa', 'elsewhere'],
  ];
  for (const [type, name, expected] of table) t.equal(ask(type, name), expected, `${name} ${type}`);
});

await t.test("an SRV response has its targets' addresses as additional records", async (t) => {
  const name = parseName('_sql._tcp.db.default.svc.cluster.local');
  const finding = lookUp({ name, type: recordTypes.SRV }, view, zone);
  const { additionals = [] } = finding.kind === 'found' ? finding : {};
  t.same(
    additionals.map((each) => `${each.name[0]} ${text(each.data)}`),
    ['db-0 10.244.1.3', 'db-0 fd00::1:3', '10-244-2-4 10.244.2.4'],
  );
});

await t.test('an SRV lookup stops once its records overflow a message', async (t) => {
  const endpoints = Array.from({ length: 100 }, (_, i) => ({ addresses: [`10.244.0.${i}`] }));
  const ports = Array.from({ length: 100 }, (_, i) => ({ name: `p${i}`, port: i + 1 }));
  const large = newView([newService('db', { clusterIP: 'None' })], [newSlice('db', endpoints, { ports })]);
  const count = (prefix: string): number => {
    const result = lookUp(
      { name: parseName(`${prefix}db.default.svc.cluster.local`), type: recordTypes.SRV },
      large,
      zone,
    );
    return result.kind === 'found' ? result.answers.length : 0;
  };
  t.strictSame(['', '_p99._tcp.'].map(count), [4096, 100]);
});
