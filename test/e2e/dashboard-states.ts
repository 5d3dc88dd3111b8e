/** Breaks workloads with kubectl, and checks what the dashboard shows. It runs on process nodes, on container nodes and on Compose. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Page } from 'playwright-core';
import { launchBrowser, openPage } from './browser.ts';
import { button, goTo, sees } from './dashboard-tour.ts';

const NAMESPACE = 'states';
const HELLO = 'naru.dev/hello:1';

export interface ShownCluster {
  readonly url: string;
  readonly kubectl: (...args: readonly string[]) => Promise<unknown>;
  readonly apply: (...items: readonly object[]) => Promise<void>;
  /** An image whose containers can run `sh`. */
  readonly shellImage: string;
}

const objectOf = (apiVersion: string, kind: string, name: string, spec: object): object => ({
  apiVersion,
  kind,
  metadata: { name, namespace: NAMESPACE },
  spec,
});
const podOf = (name: string, spec: object): object => objectOf('v1', 'Pod', name, spec);

async function showLife(page: Page, pod: string): Promise<void> {
  await goTo(page, "A pod's life");
  await page.locator('.pod-list').getByRole('button', { name: pod }).click();
  await sees(page.locator('.life h2'), new RegExp(`^${pod}$`, 'u'));
}

async function stickRollout(page: Page, { kubectl }: ShownCluster): Promise<void> {
  await goTo(page, 'Workloads');
  const workload = page.locator(`[data-workload="${NAMESPACE}/web"]`);
  await kubectl('-n', NAMESPACE, 'create', 'deployment', 'web', `--image=${HELLO}`);
  await sees(workload, /Matches/u);
  // No runtime asks a registry for an invalid name. The process runtime reports that it never pulls.
  await kubectl('-n', NAMESPACE, 'set', 'image', 'deployment/web', 'hello=naru.dev/Hello:1');
  await sees(workload, /Stuck[^]*(InvalidImageName|ErrImageNeverPull)/u);
  await kubectl('-n', NAMESPACE, 'rollout', 'undo', 'deployment/web');
  await sees(workload, /Matches/u);
}

async function misdirectIngress(page: Page, { apply }: ShownCluster): Promise<void> {
  const service = (port: number): object =>
    objectOf('v1', 'Service', 'web', { selector: { app: 'web' }, ports: [{ port, targetPort: 8080 }] });
  const path = { path: '/', pathType: 'Prefix', backend: { service: { name: 'web', port: { number: 81 } } } };
  const rules = [{ host: 'web.localhost', http: { paths: [path] } }];
  await apply(service(80), objectOf('networking.k8s.io/v1', 'Ingress', 'web', { rules }));
  const route = page.locator(`[data-route="${NAMESPACE}/web"]`);
  await sees(route, /503: the Service has no TCP port 81/u);
  await apply(service(81));
  await sees(route, /web\.localhost\/\s+Service/u);
}

async function failProbe(t: Test, page: Page, { apply }: ShownCluster): Promise<void> {
  const readinessProbe = { tcpSocket: { port: 8081 }, periodSeconds: 1 };
  await apply(podOf('unready', { containers: [{ name: 'app', image: HELLO, readinessProbe }] }));
  await showLife(page, 'unready');
  await sees(page.locator('.life > header'), /Not ready\s+0\/1 Running/u);
  const [text] = await sees(page.locator('.life'), /^[^]*Readiness probe failed[^]*$/u);
  t.match(text, /Stopped here[^]*Readiness probe failed[^]*Pod created/u, 'the reason precedes the steps');
}

async function failPod(t: Test, page: Page, { apply, shellImage: image }: ShownCluster): Promise<void> {
  const script = String.raw`for i in $(seq 300); do printf '\033[31mline %d\033[0m %02000d\n' $i 0; done; exit 3`;
  await apply(
    podOf('failed', {
      restartPolicy: 'Never',
      initContainers: [{ name: 'setup', image, command: ['sh', '-c', 'echo setup'] }],
      containers: [{ name: 'app', image, command: ['sh', '-c', script] }],
    }),
  );
  await showLife(page, 'failed');
  await sees(page.locator('.life'), /Failed\s+0\/1 Error[^]*container app exited with code 3/u);
  t.notMatch(await page.locator('.life').innerText(), /Waiting to/u, 'a failed pod waits for nothing');
  await button(page, 'YAML, events and logs').click();
  await button(page, /^Logs$/u).click();
  const panel = page.getByRole('dialog');
  await sees(panel, /For the whole log, run:\s+kubectl -n states logs failed -c app/u);
  await sees(panel.locator('.log'), /\nline 300 0+\n$/u);
  const hiddenBelow = await page.evaluate(`{
    const log = document.querySelector('.log');
    const range = document.createRange();
    range.selectNodeContents(log);
    range.getBoundingClientRect().bottom - Math.min(innerHeight, log.getBoundingClientRect().bottom);
  }`);
  t.ok(Number(hiddenBelow) <= 0, 'the log opens at its end');
  await page.keyboard.press('Escape');
}

async function cordon(page: Page, { kubectl }: ShownCluster): Promise<void> {
  await goTo(page, 'Cluster');
  const node = page.locator('.node', { hasText: 'node-2' });
  await kubectl('cordon', 'node-2');
  await sees(node, /Ready\s+Cordoned/u);
  await kubectl('uncordon', 'node-2');
  await sees(node, /Ready\s+CPU/u);
}

export async function showStates(t: Test, cluster: ShownCluster): Promise<void> {
  await using browser = await launchBrowser();
  const { page, errors } = await openPage(browser, cluster.url);
  await cluster.kubectl('create', 'namespace', NAMESPACE);
  await eventually(async () => await cluster.kubectl('-n', NAMESPACE, 'get', 'serviceaccount', 'default'));
  await stickRollout(page, cluster);
  await misdirectIngress(page, cluster);
  await failProbe(t, page, cluster);
  await failPod(t, page, cluster);
  await cordon(page, cluster);
  await cluster.kubectl('delete', 'namespace', NAMESPACE, '--wait=false');
  t.strictSame(errors, []);
}
