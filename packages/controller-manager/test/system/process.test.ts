// The controller manager's process against an API server process, under RBAC as system:kube-controller-manager.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { configMaps, leases, namespaces, nodes, serviceAccounts } from '@naru/api';
import { componentMain, eventually, selfSignedCertificate, startControlPlaneProcesses } from '@naru/testkit';

await using controlPlane = await startControlPlaneProcesses('system:kube-controller-manager');
const { client } = controlPlane;
const { cert } = await selfSignedCertificate('ca');
const flags = [
  `--root-ca-file=${join(t.testdir({ 'ca.crt': cert }), 'ca.crt')}`,
  '--allocate-node-cidrs',
  '--cluster-cidr=127.202.0.0/15',
  // No wait in this file outlasts the Lease, so a takeover shows that it was released.
  '--leader-elect-lease-duration=10m',
];
const first = await controlPlane.start('controller-manager', flags);

await t.test('the flags set the published CA and the pod CIDRs', async (t) => {
  const ca = await eventually(async () => await client.get(configMaps, 'kube-root-ca.crt', { namespace: 'default' }));
  t.equal(ca.data?.['ca.crt'], cert);
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } });
  t.equal(await eventually(async () => (await client.get(nodes, 'n1')).spec?.podCIDR ?? false), '127.202.0.0/24');
});

await t.test('on SIGTERM the leader exits with 0, and a second process takes over', async (t) => {
  await controlPlane.start('controller-manager', flags);
  first.child.kill('SIGTERM');
  t.equal(await first.exited, 0);
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'later' } });
  await eventually(async () => await client.get(serviceAccounts, 'default', { namespace: 'later' }));
  const { spec } = await client.get(leases, 'kube-controller-manager', { namespace: 'kube-system' });
  t.equal(spec?.leaseTransitions, 1);
});

await t.test('a usage error exits with 2', (t) => {
  const { status, stderr } = spawnSync(process.execPath, [componentMain('controller-manager')], { encoding: 'utf8' });
  t.equal(status, 2);
  t.match(stderr, /required flag: --kubeconfig/u);
  t.end();
});
