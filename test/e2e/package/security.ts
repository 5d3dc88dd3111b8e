/** The ways to authenticate, and what records or protects the data. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Installation } from './installation.ts';
import type { OutsideServices } from './outside-services.ts';

/** kubectl without the administrator's credentials. */
const kubectlAs = ({ portBase }: Installation, credentials: string): string =>
  `kubectl --kubeconfig=/dev/null --server=https://127.0.0.1:${portBase + 3} --certificate-authority=.naru/pki/ca.crt ${credentials}`;

export async function testOidcLogin(t: Test, installation: Installation, services: OutsideServices): Promise<void> {
  const as = (claims: object): string => kubectlAs(installation, `--token=${services.idToken(claims)}`);
  t.match(
    await installation.sh(`${as({ sub: 'ann', groups: ['crew'] })} auth whoami`),
    /^Username +oidc:ann\nGroups +\[crew system:authenticated\]$/mu,
  );
  await t.rejects(installation.sh(`${as({ sub: 'ann', aud: 'other' })} get pods`), /must be logged in/u);
}

export async function testSecurity(t: Test, installation: Installation, services: OutsideServices): Promise<void> {
  await t.test('kubectl logs in with an ID token', async (t) => await testOidcLogin(t, installation, services));

  await t.test("RBAC applies to the token's groups, and the audit log names its user", async (t) => {
    const ann = kubectlAs(installation, `--token=${services.idToken({ sub: 'ann', groups: ['crew'] })}`);
    await t.rejects(installation.sh(`${ann} get configmaps`), /User "oidc:ann" cannot list/u);
    await installation.sh('kubectl create rolebinding crew --clusterrole=edit --group=crew');
    await eventually(async () => await installation.sh(`${ann} create configmap audited`));
    await t.resolves(
      eventually(async () => /"oidc:ann".*"name":"audited".*"code":201/u.test(await installation.sh('cat audit.log'))),
    );
  });

  await t.test('webhooks authenticate a token and authorize its user', async (t) => {
    t.equal(await installation.sh(`${kubectlAs(installation, '--token=opaque')} get nodes -o name`), 'node/node-1\n');
  });

  await t.test('a certificate that is signed for an RSA request authenticates', async (t) => {
    await installation.sh('openssl req -new -newkey rsa:2048 -nodes -keyout alice.key -subj /CN=alice -out alice.csr');
    await installation.apply(`
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: { name: alice }
spec:
  request: ${await installation.sh('base64 -w0 alice.csr')}
  signerName: kubernetes.io/kube-apiserver-client
  usages: [client auth]`);
    const whoAmI = `kubectl certificate approve alice
      kubectl wait csr/alice --for=jsonpath='{.status.certificate}' --timeout=120s
      kubectl get csr alice -o jsonpath='{.status.certificate}' | base64 -d > alice.crt
      ${kubectlAs(installation, '--client-certificate=alice.crt --client-key=alice.key')} auth whoami`;
    t.match(await installation.sh(whoAmI), /^Username +alice$/mu);
  });

  await t.test("Pod Security enforces the admission configuration's default", async (t) => {
    await t.rejects(
      installation.sh('kubectl run root --namespace=kube-public --image=none --privileged'),
      /violates PodSecurity "baseline:latest"/u,
    );
  });

  await t.test('etcdctl finds a Secret encrypted in the store', async (t) => {
    const read = `kubectl create secret generic db --from-literal=password=swordfish >&2
      cd .naru/pki
      ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:${installation.portBase + 10} --cacert etcd/ca.crt \\
        --cert apiserver-etcd-client.crt --key apiserver-etcd-client.key get /registry/secrets/default/db --print-value-only`;
    t.match(await installation.sh(read), /^k8s:enc:secretbox:v1:key1:/u);
  });
}
