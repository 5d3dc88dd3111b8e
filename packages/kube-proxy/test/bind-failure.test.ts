import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';
import type { ListenerPlan } from '../src/plan/listener-plan.ts';
import { explainBindFailure, isHarmlessBindFailure } from '../src/userspace/bind-failure.ts';
import { UserspaceProxier } from '../src/userspace/userspace-proxier.ts';

const failure = (code: string): Error => Object.assign(new Error(`listen ${code}`), { code });

await t.test('a bind failure names its cause and the remedy', (t) => {
  t.match(
    explainBindFailure(failure('EACCES'), 80, 1024),
    /^listen EACCES\. Ports below 1024 need root: .*sysctl -w net\.ipv4\.ip_unprivileged_port_start=80`/u,
  );
  t.equal(explainBindFailure(failure('EACCES'), 8080, 1024), 'listen EACCES', 'a security module denied it');
  t.match(explainBindFailure(failure('EADDRINUSE'), 80, 1024), /Stop the process that uses the port/u);
  t.match(explainBindFailure(failure('EADDRNOTAVAIL'), 80, 0), /only local addresses/u);
  t.end();
});

await t.test('only the low ports of the built-in Services may fail without a warning', async (t) => {
  const isHarmless = (namespace: string, name: string, code: string, spec = {}): boolean =>
    isHarmlessBindFailure(
      { apiVersion: 'v1', kind: 'Service', metadata: { namespace, name }, spec },
      failure(code),
      53,
      1024,
    );
  t.ok(isHarmless('default', 'kubernetes', 'EACCES'));
  t.ok(isHarmless('kube-system', 'kube-dns', 'EACCES'));
  t.notOk(isHarmless('kube-system', 'kube-dns', 'EADDRINUSE'));
  t.notOk(isHarmless('kube-system', 'kube-dns', 'EACCES', { selector: { 'k8s-app': 'kube-dns' } }));
  t.notOk(isHarmless('default', 'web', 'EACCES'));
});

await t.test('an external IP that the host lacks is reported, but a load balancer IP is not', async (t) => {
  const clock = new VirtualClock();
  const reported: string[] = [];
  await using proxier = new UserspaceProxier({
    clock,
    logger: silentLogger(),
    onBindFailure: (_owner, { kind }) => void reported.push(kind),
    onRejected: (_service, error) => t.error(error),
  });
  const listener = (kind: ListenerPlan['kind'], address: string): ListenerPlan => ({
    key: `TCP/${address}:8080`,
    kind,
    protocol: 'TCP',
    address,
    port: 8080,
    servicePort: 'default/web',
    backends: [{ key: '127.0.0.1:1', address: '127.0.0.1', port: 1 }] as unknown as ListenerPlan['backends'],
    affinityMs: undefined,
    sources: undefined,
  });
  proxier.apply('default/web', [listener('loadBalancer', '203.0.113.1'), listener('externalIP', '203.0.113.2')]);
  await eventually(async () => {
    await clock.advance(1000);
    return reported.includes('externalIP');
  });
  t.same(reported, ['externalIP']);
});
