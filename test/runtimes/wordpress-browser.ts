/** Uses WordPress through the HTTPS ingress with Chromium, which sends each cookie as its own HTTP/2 header field. */
import { randomBytes } from 'node:crypto';
import type { Test } from '@naru/testkit/tap';
import type { ProcessCluster } from '@naru/testkit';
import { containerNetwork, namespaceFile } from '../../packages/naru/src/spec/container-network.ts';
import { launchBrowserIn, openPage } from '../e2e/browser.ts';

/** Below PHP's default limit of 2 MiB, and far above HTTP/2's initial flow control window. */
const UPLOAD_BYTES = 1_500_000;

export async function logInAndUpload(
  t: Test,
  cluster: ProcessCluster,
  { user, password }: { readonly user: string; readonly password: string },
): Promise<void> {
  await cluster.kubectl('create', 'ingress', 'blog', '--rule=/*=blog:80');
  await cluster.kubectl('wait', 'ingress/blog', '--for=jsonpath={.status.loadBalancer.ingress}', '--timeout=100s');
  const { ingressAddress, nodes } = containerNetwork({ portBase: cluster.portBase, nodes: 1 });
  const site = `https://${ingressAddress}:${cluster.portBase + 9}`;
  await using browser = await launchBrowserIn(namespaceFile(nodes[0]?.namespace ?? ''), ingressAddress);
  const { page } = await openPage(browser, `${site}/wp-admin/media-new.php?browser-uploader`, {
    ignoreHTTPSErrors: true,
  });
  // The login page moves the focus to this field shortly after it has loaded.
  await page.locator('#user_login:focus').fill(user);
  await page.locator('#user_pass').fill(password);
  await page.locator('#wp-submit').click();
  await page.waitForURL(/\/wp-admin\/media-new\.php/u);
  t.equal(await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"), 'h2');

  const text = randomBytes(UPLOAD_BYTES / 2)
    .toString('hex')
    .replaceAll('0', '\n');
  await page
    .locator('#async-upload')
    .setInputFiles({ name: '나루-시간표.txt', mimeType: 'text/plain', buffer: Buffer.from(text) });
  await page.locator('#html-upload').click();
  await page.waitForURL(/\/wp-admin\/upload\.php/u);

  const get = async (url: string): Promise<string> =>
    await page.evaluate(async (from) => await (await fetch(from)).text(), url);
  const [media] = JSON.parse(await get(`${site}/?rest_route=/wp/v2/media`)) as readonly {
    readonly source_url: string;
  }[];
  const url = media?.source_url ?? '';
  t.match(decodeURI(url), new RegExp(`^${site}/wp-content/uploads/.*/나루-시간표\\.txt$`, 'u'));
  t.ok((await get(url)) === text, 'the download equals the upload');
}
