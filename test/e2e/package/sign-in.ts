/** A browser signs in through a mock of oauth2-proxy, which is set up as its documentation describes for ingress-nginx. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Browser } from 'playwright-core';
import { openPage } from '../browser.ts';
import type { Installation } from './installation.ts';

/** The endpoints of oauth2-proxy, with a form in place of the identity provider. Other paths are the protected application. */
const SERVER = `require('node:http').createServer(({ url, headers }, response) => {
  const { pathname, searchParams } = new URL(url, 'http://mock');
  const user = /(?:^|; )_oauth2_proxy=(\\w+)/.exec(headers.cookie ?? '')?.[1];
  const redirect = (location, value) =>
    response.writeHead(302, { location, 'set-cookie': '_oauth2_proxy=' + value + '; Path=/; Secure; HttpOnly' }).end();
  if (pathname === '/oauth2/auth') response.writeHead(user ? 202 : 401, user && { 'x-auth-request-user': user }).end();
  else if (pathname === '/oauth2/callback') redirect(searchParams.get('state'), searchParams.get('user'));
  else if (pathname === '/oauth2/sign_out') redirect(searchParams.get('rd'), '; Max-Age=0');
  else if (pathname === '/oauth2/start')
    response.setHeader('content-type', 'text/html').end('<form action=/oauth2/callback><input name=user><input hidden name=state value="' +
      searchParams.get('rd').replaceAll('&', '&amp;') + '"><button>Sign in</button></form>');
  else response.setHeader('content-type', 'text/plain').end(headers['x-auth-request-user'] + ' at ' + url);
}).listen(4180, process.env.POD_IP)`;

/** @param origin an HTTPS origin of the ingress that `browser` trusts */
export async function testSignIn(t: Test, installation: Installation, browser: Browser, origin: string): Promise<void> {
  await installation.apply(`
apiVersion: v1
kind: Pod
metadata: { name: sign-in, labels: { app: sign-in } }
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: host
      command: [node, -e, ${JSON.stringify(SERVER)}]
      env: [{ name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }]
      readinessProbe: { tcpSocket: { port: 4180 }, periodSeconds: 1 }`);
  const { hostname } = new URL(origin);
  const prefix = '--annotation=nginx.ingress.kubernetes.io';
  await installation.sh(`kubectl expose pod sign-in --port=4180
    kubectl create ingress oauth2 --rule='${hostname}/oauth2*=sign-in:4180'
    kubectl create ingress members --rule='${hostname}/members*=sign-in:4180' \\
      '${prefix}/auth-url=https://$host/oauth2/auth' \\
      '${prefix}/auth-signin=https://$http_host/oauth2/start?rd=$escaped_request_uri' \\
      '${prefix}/auth-response-headers=X-Auth-Request-User'`);
  const status = `curl -sk -o /dev/null -w '%{http_code}' --connect-to ::127.0.0.1: ${origin}/members`;
  await eventually(async () => (await installation.sh(status)) === '302');

  const extraHTTPHeaders = { 'x-auth-request-user': 'root' };
  const { page } = await openPage(browser, `${origin}/members/list?page=2&size=5`, { extraHTTPHeaders });
  t.equal(new URL(page.url()).pathname, '/oauth2/start');
  await page.fill('[name=user]', 'ann');
  await page.click('button');
  await page.waitForURL(`${origin}/members/**`);
  t.equal(await page.textContent('body'), 'ann at /members/list?page=2&size=5');
  await page.goto(`${origin}/oauth2/sign_out?rd=/members`);
  t.equal(new URL(page.url()).pathname, '/oauth2/start', 'after signing out, the page asks again');
}
