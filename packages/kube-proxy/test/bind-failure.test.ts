import t from '@naru/testkit/tap';
import { explainBindFailure, isHarmlessBindFailure } from '../src/userspace/bind-failure.ts';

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
