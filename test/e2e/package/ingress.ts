/** HTTPS through the built-in ingress, with an RSA certificate as cert-manager issues it, and clients that others wrote. */
import { createHash, X509Certificate } from 'node:crypto';
import { eventually, opensslCertificate } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { launchBrowser, openPage } from '../browser.ts';
import type { Installation } from './installation.ts';
import { issuingAuthority } from './outside-services.ts';
import { testSignIn } from './sign-in.ts';

const HOST = 'rsa.example';
/** The password is `pässword:1`. */
const BCRYPT = '$2y$05$abcdefghijklmnopqrstuubu/A6pxK.QBYYBGHElREFLjR3eHYgkK';

/** Needs the Service `hello` and the pod `probed`. */
export async function testIngress(t: Test, installation: Installation): Promise<void> {
  const options = { subject: `/CN=${HOST}`, type: 'RSA', format: 'PKCS#1', hosts: [HOST] } as const;
  const { key, chain, root } = opensslCertificate(options, issuingAuthority);
  await installation.write({ 'tls.key': key, 'tls.crt': chain, 'root.crt': root, users: `ann:${BCRYPT}\n` });
  await installation.sh(`kubectl create secret tls rsa --key=tls.key --cert=tls.crt
    kubectl create ingress rsa --rule='${HOST}/*=hello:80,tls=rsa'
    kubectl create secret generic users --from-file=auth=users`);
  const annotations = (...settings: readonly string[]): string =>
    settings.map((each) => `--annotation='nginx.ingress.kubernetes.io/${each}'`).join(' ');
  await installation.sh(`kubectl expose pod probed --port=9000
    kubectl create ingress grpc --rule='grpc.example/*=probed:9000' ${annotations('backend-protocol=GRPC')}
    kubectl create ingress private --rule='private.example/old/(.*)*=hello:80' \\
      ${annotations('auth-type=basic', 'auth-secret=users', 'use-regex=true', 'rewrite-target=/new/$1', 'affinity=cookie')}`);
  const [http, https] = [installation.portBase + 8, installation.portBase + 9];
  const tls12 = `curl -sf --tls-max 1.2 --cacert root.crt --resolve ${HOST}:${https}:127.0.0.1 https://${HOST}:${https}/`;
  t.match(await eventually(async () => await installation.sh(tls12)), /^hello from /u, 'curl connects with TLS 1.2');

  await t.test('a Go client verifies the RSA certificate', async (t) => {
    // kubectl sends the server's address as the Host header, which no rule matches.
    const get = `kubectl --kubeconfig=/dev/null --token=none --server=https://127.0.0.1:${https} \\
      --tls-server-name=${HOST} --certificate-authority=root.crt get --raw /`;
    await t.rejects(installation.sh(get), /Error from server \(NotFound\)/u);
  });

  await t.test('Chromium opens the RSA host with TLS 1.3 and HTTP/2', async (t) => {
    const publicKey = new X509Certificate(chain).publicKey.export({ type: 'spki', format: 'der' });
    await using browser = await launchBrowser({
      host: HOST,
      key: createHash('sha256').update(publicKey).digest('base64'),
    });
    const { page } = await openPage(browser, `https://${HOST}:${https}/`);
    t.match(await page.textContent('body'), /^hello from /u);
    t.match(await (await page.reload())?.securityDetails(), { subjectName: HOST, protocol: 'TLS 1.3' });
    t.equal(await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"), 'h2');
    await t.test('and signs in through auth-url', async (t) => {
      await testSignIn(t, installation, browser, `https://${HOST}:${https}`);
    });
  });

  const get = async (host: string, path: string, flags: string): Promise<string> =>
    await installation.sh(`curl -sSf --include ${flags} -H 'host: ${host}' http://127.0.0.1:${http}${path}`);

  await t.test('annotations require a password, rewrite the path and set a cookie', async (t) => {
    const response = await eventually(async () => await get('private.example', '/old/a', '-u ann:pässword:1'));
    t.match(response, /^set-cookie: INGRESSCOOKIE=[^]*^request: GET \/new\/a /imu);
    await t.rejects(get('private.example', '/old/a', '-u ann:wrong'), /error: 401/u);
  });

  await t.test('a gRPC backend is reached over HTTP/2', async (t) => {
    const response = await eventually(async () => await get('grpc.example', '/', '--http2-prior-knowledge'));
    t.match(response, /^HTTP\/2 200 [^]*^content-type: application\/grpc/mu);
  });
}
