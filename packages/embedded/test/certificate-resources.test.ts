import { generateKeyPairSync } from 'node:crypto';
import { emptyRequestOf, pemBlocks } from '@naru/component';
import t from '@naru/testkit/tap';
import { startYamlCluster } from './yaml-cluster.ts';

const { cluster, connect, send, get, bindRole } = await startYamlCluster(t);

await t.test(
  "the API server's CA is published as a ClusterTrustBundle, and only an attester may add one",
  async (t) => {
    const path = '/apis/certificates.k8s.io/v1/clustertrustbundles';
    const [bundle, ...others] = (await get(path)).items;
    const { ca } = await cluster.issueCertificate({ user: 'any' });
    t.same([pemBlocks(String(bundle?.spec['trustBundle'])), others], [pemBlocks(ca), []]);
    await send('DELETE', `${path}/${bundle?.metadata.name}`);
    t.same(
      (await get(path)).items.map(({ spec }) => spec),
      [bundle?.spec],
    );

    await send(
      'POST',
      '/apis/rbac.authorization.k8s.io/v1/clusterroles',
      `{metadata: {name: mesh}, rules: [
    {apiGroups: [certificates.k8s.io], resources: [clustertrustbundles], verbs: [create]},
    {apiGroups: [certificates.k8s.io], resources: [signers], resourceNames: [a.example/*], verbs: [attest]}]}`,
    );
    await bindRole('mesh', 'mesh');
    const mesh = await connect('mesh');
    const create = async (domain: string) =>
      await send(
        'POST',
        path,
        JSON.stringify({ metadata: { name: `${domain}:s:1` }, spec: { signerName: `${domain}/s`, trustBundle: ca } }),
        mesh,
      );
    await t.resolves(create('a.example'));
    await t.rejects(create('b.example'), { code: 403 });
  },
);

await t.test('a PodCertificateRequest is deleted after 15 minutes', async (t) => {
  const path = '/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests';
  const stub = emptyRequestOf(generateKeyPairSync('ed25519').privateKey).toString('base64');
  await send(
    'POST',
    path,
    `{metadata: {name: r}, spec: {signerName: a.example/s, podName: p, podUID: p, nodeName: n, nodeUID: n,
    serviceAccountName: a, serviceAccountUID: a, stubPKCS10Request: '${stub}'}}`,
  );
  await cluster.advance('14m');
  t.equal((await get(path)).items.length, 1);
  await cluster.advance('1m');
  t.same((await get(path)).items, []);
});
