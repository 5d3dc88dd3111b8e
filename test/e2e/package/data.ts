/** A backup and its restore, and a move to etcd. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RealEtcdCluster } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Installation } from './installation.ts';
import type { OutsideServices } from './outside-services.ts';
import { testOidcLogin } from './security.ts';

/** Needs the Secret `db`, and leaves the cluster stopped. */
export async function testData(t: Test, installation: Installation, services: OutsideServices): Promise<void> {
  const password = async (): Promise<string> => atob(await installation.field('secret db', '.data.password'));

  await t.test('a restored backup runs as a compact cluster', async (t) => {
    await installation.sh(`naru backup --full cluster.tar
      kubectl delete secret db
      naru down --grace-period=0
      naru restore cluster.tar`);
    await installation.up(['--compact']);
    t.equal(await password(), 'swordfish', 'the deleted Secret is back');
    await testOidcLogin(t, installation, services);
  });

  await t.test('the cluster moves to etcd', async (t) => {
    await installation.sh('naru down --grace-period=0; naru backup --format=etcd for-etcd.db');
    await using etcd = await RealEtcdCluster.restore(join(installation.dir, 'for-etcd.db'));
    for (const [name, path] of Object.entries(etcd.tls))
      await installation.write({ [`etcd-${name}`]: await readFile(path, 'utf8') });
    const access = ['ca', 'cert', 'key'].map((name) => `--etcd-${name}file=etcd-${name}`);
    await installation.up(['--compact=false', `--etcd-servers=${etcd.clientUrls.join()}`, ...access]);
    t.equal(await password(), 'swordfish');
    await installation.sh('kubectl create configmap moved');
    t.match(await etcd.etcdctl('get', '--keys-only', '/registry/configmaps/default/moved'), /moved/u);
    t.match(await installation.sh('naru down --grace-period=0'), /stopped/u);
  });
}
