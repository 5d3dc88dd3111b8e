import { eventually, freePorts, opensslKey } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Installation } from './installation.ts';

/** Runs a store member by hand, with etcd's authentication and tokens that an RSA key signs. */
export async function testStoreTokens(t: Test, installation: Installation): Promise<void> {
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  await installation.write({ 'jwt.key': opensslKey({ type: 'RSA', format: 'PKCS#1' }) });
  const member = `node ${installation.packageDir}/dist/kv-raft.mjs --data-dir=member --bcrypt-cost=4 \\
    --listen-client-urls=${client} --advertise-client-urls=${client} \\
    --listen-peer-urls=${peer} --initial-advertise-peer-urls=${peer} --initial-cluster=default=${peer} \\
    --auth-token=jwt,sign-method=RS256,priv-key=jwt.key`;
  const etcdctl = `ETCDCTL_API=3 etcdctl --endpoints=${client}`;
  const pid = await installation.sh(`timeout 600 ${member} > member.log 2>&1 & echo $!`);
  t.teardown(async () => await installation.sh(`kill ${pid}`));
  await eventually(async () => await installation.sh(`${etcdctl} put key value`));
  await installation.sh(`${etcdctl} user add root:secret; ${etcdctl} auth enable`);
  t.equal(await installation.sh(`${etcdctl} --user=root:secret get key`), 'key\nvalue\n');
  await t.rejects(installation.sh(`${etcdctl} get key`), /user name is empty/u);
}
