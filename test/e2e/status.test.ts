// The same findings in `naru status` and in the dashboard, and the receiver of --notify.
import { once } from 'node:events';
import { mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { eventually, ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { apply } from '../containers/container-cluster.ts';
import { dashboardUrlIn, launchBrowser, openPage } from './browser.ts';
import { sees } from './dashboard-tour.ts';

const posts: string[] = [];
let statusCode = 503;
await using receiver = createServer((request, response) => {
  void text(request).then((body) => {
    if (statusCode === 200) posts.push(body);
    return response.writeHead(statusCode).end();
  });
}).listen(0, '127.0.0.1');
await once(receiver, 'listening');
const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/s3cret`;

const disk = await mkdtemp(join(tmpdir(), 'naru-status-'));
await using _disk = { [Symbol.asyncDispose]: async () => await rm(disk, { recursive: true, force: true }) };
await using cluster = await ProcessCluster.start({
  flags: ['--runtime=process', '--compact', '--nodes=1', `--local-volume-dir=${disk}`, `--notify=${url}`],
});

/** Waits until `naru status` says something. @returns the exit status of `--check` */
async function says(pattern: RegExp): Promise<unknown> {
  const { code } = await eventually(async () => {
    const result = await cluster.naruResult('status', '--check');
    if (!pattern.test(result.stderr)) throw new Error(result.stderr);
    return result;
  });
  return code;
}

await t.test('a receiver that is down is a warning, and gets its message later', async (t) => {
  t.equal(await says(/^warning: cannot post to the URL of --notify \(status 503\)/mu), 0);
  t.notMatch(await readFile(join(cluster.dataDir, 'logs', 'supervisor.log'), 'utf8'), /s3cret/u);
  await cluster.naru('down');
  statusCode = 200;
  await cluster.up();
  await eventually(() => posts.length > 0);
  t.match(posts, [/^naru on .*\nFaults and warnings will be posted here\.$/u]);
});

await t.test('a volume has a size, and a failing workload is a warning', async (t) => {
  await cluster.kubectl('apply', '-f', join(import.meta.dirname, '..', '..', 'examples', 'volume.yaml'));
  await cluster.kubectl('create', 'deployment', 'crash', '--image=host', '--', 'false');
  t.equal(await says(/^ {2}default\/logbook +node-1 +[\d.]+ KiB +no backup$/mu), 0);
  t.equal(await says(/^warning: Deployment default\/crash is failing: /mu), 0);
});

await t.test("the volumes' disk is at fault while it is not mounted, also in the kubelet's report", async (t) => {
  await rename(join(disk, 'naru-volumes'), join(disk, 'away'));
  t.equal(await says(/^the disk of \S+naru-volumes is not mounted/mu), 1);
  const report = await cluster.kubectl('get', '--raw', '/api/v1/nodes/node-1/proxy/localVolumes');
  t.match(JSON.parse(report), { disks: [{ space: 'missing' }] });
  await rename(join(disk, 'away'), join(disk, 'naru-volumes'));
  t.equal((await cluster.naruResult('status', '--check')).code, 0);
});

await t.test("an Ingress's expired certificate is a fault, which the dashboard shows too", async (t) => {
  const nowMs = Date.now() - 400 * 86_400_000;
  const { cert, key } = await newSelfSignedCertificate({ commonName: 'a', dnsNames: ['a.example'], nowMs });
  const metadata = { name: 'web' };
  const defaultBackend = { service: { name: 'web', port: { number: 80 } } };
  await apply(
    cluster,
    {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata,
      type: 'kubernetes.io/tls',
      stringData: { 'tls.crt': cert, 'tls.key': key },
    },
    {
      apiVersion: 'networking.k8s.io/v1',
      kind: 'Ingress',
      metadata,
      spec: { defaultBackend, tls: [{ secretName: 'web' }] },
    },
  );
  t.equal(await says(/^the certificate of Ingress default\/web expired at /mu), 1);
  await using browser = await launchBrowser();
  const { page, errors } = await openPage(browser, dashboardUrlIn(await cluster.naru('dashboard')));
  await page.getByRole('link', { name: /^Status\s*\d/u }).click();
  await sees(page.locator('.findings'), /Fault\s+the certificate of Ingress default\/web expired[^]*default\/logbook/u);
  await page.setViewportSize({ width: 360, height: 700 });
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, 'the view fits a phone screen');
  t.strictSame(errors, []);
});
