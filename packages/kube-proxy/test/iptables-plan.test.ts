import t from '@naru/testkit/tap';
import type { Service, Stored } from '@naru/api';
import { removal } from '../src/plan/iptables-ownership.ts';
import { planPort, type PortRules } from '../src/plan/iptables-rules.ts';
import { IptablesTables } from '../src/plan/iptables-tables.ts';
import { planService } from '../src/plan/service-plan.ts';
import { newService, newSlice } from './fixtures.ts';

const OLD = 'KUBE-SVC-AAAAAAAAAAAAAAAA';
const clusterIP = '10.96.0.7';
const local = { address: '10.244.1.2', nodeName: 'node-1' };
const remote = { address: '10.244.2.2', nodeName: 'node-2' };
const options = {
  clusterCIDR: { IPv4: '10.244.0.0/16' },
  masqueradeAll: false,
  hash: (text: string) => text.replaceAll(/\W/gu, ''),
};

const plan = (service: Stored<Service>, endpoints: Parameters<typeof newSlice>[0]): readonly PortRules[] =>
  planService({ service, slices: [newSlice(endpoints)], node: { name: 'node-1', zone: 'a' } }).map((port) =>
    planPort(port, options),
  );

/** The changes in an iptables-restore input, without the permanent chains. */
const changes = (text: string | undefined): readonly string[] =>
  (text ?? '').split('\n').filter((line) => !/^$|^COMMIT|MARK|MASQ|POSTROUTING|FORWARD|FIREWALL/u.test(line));

await t.test('only changed chains are written, and stale ones are removed', (t) => {
  const tables = new IptablesTables({ family: 'IPv4', masqueradeBit: 14 });
  tables.set('default/web', plan(newService({ clusterIP }), [local]));
  t.ok(
    changes(tables.restore(new Map([[`nat ${OLD}`, []]]))).includes(`-X ${OLD}`),
    'a chain of an earlier kube-proxy is removed',
  );
  t.equal(tables.restore(), undefined, 'nothing has changed');
  tables.set('default/web', plan(newService({ clusterIP }), [remote]));
  const [service = ''] = changes(tables.restore()).filter((line) => line.startsWith('-A KUBE-SVC'));
  t.match(service, /-j KUBE-SEP-\w*1024422/u);
  tables.set('default/web', plan(newService({ clusterIP }), []));
  const gone = changes(tables.restore());
  t.ok(gone.includes('-A KUBE-SERVICES -d 10.96.0.7/32 -p tcp --dport 80 -j REJECT --reject-with tcp-reset'));
  t.equal(
    gone.filter((line) => line.startsWith('-X KUBE-S')).length,
    2,
    "the Service's chain and its endpoint's chain are removed",
  );
  tables.reset();
  t.ok(changes(tables.restore()).length > 4, 'a reset rewrites all rules');
  t.end();
});

await t.test('each endpoint is as likely as the others', (t) => {
  const endpoints = [local, remote, { address: '10.244.3.2', nodeName: 'node-3' }];
  const [port] = plan(newService({ clusterIP }), endpoints);
  const [, rules = []] = [...(port?.chains ?? [])].find(([chain]) => chain.includes('KUBE-SVC')) ?? [];
  const odds = rules.slice(-3).map((rule) => Number(/--probability (\S+)/u.exec(rule)?.[1] ?? 1));
  t.match(
    odds.map((each) => each.toFixed(3)),
    ['0.333', '0.500', '1.000'],
  );
  t.end();
});

await t.test("cleanup deletes kube-proxy's jumps, but keeps another program's jump and its target chain", async (t) => {
  const deletionsWith = (rule: string): string[] =>
    removal(
      new Map([
        ['nat OUTPUT', [rule]],
        ['nat KUBE-SERVICES', []],
      ]),
    )
      .map(([, line]) => line)
      .filter((line) => line.startsWith('-'));
  for (const own of ['-j KUBE-SERVICES', '-m comment --comment "kubernetes service portals" -j KUBE-SERVICES'])
    t.same(deletionsWith(own), [`-D OUTPUT ${own}`, '-X KUBE-SERVICES'], own);
  t.same(deletionsWith('-i vpn0 -j KUBE-SERVICES'), []);
});
