// The dashboard of `naru up` with process nodes. test/runtimes has the same steps on container nodes and under Compose.
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import t, { containing } from '@naru/testkit/tap';
import { pageDirOf } from '@naru/bundler';
import { eventually, ProcessCluster, runProgram } from '@naru/testkit';
import type { Page } from 'playwright-core';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import { apply } from '../containers/container-cluster.ts';
import { dashboardUrlIn, launchBrowser, openPage } from './browser.ts';
import { showStates } from './dashboard-states.ts';
import { act, button, goTo, sees, tourDashboard } from './dashboard-tour.ts';

const root = join(import.meta.dirname, '..', '..');

/** Whether an element of `a` is level with one of `b`. Both are measured in the same frame. */
const sharesHeight = async (page: Page, a: string, b: string): Promise<boolean> =>
  await page.evaluate(`{
    const boxes = (selector) => Array.from(document.querySelectorAll(selector), (each) => each.getBoundingClientRect());
    boxes('${a}').some((a) => boxes('${b}').some((b) => a.top < b.bottom && b.top < a.bottom));
  }`);

await using cluster = await ProcessCluster.start({ flags: ['--runtime=process'] });
const port = cluster.portBase + portOffsets.dashboard;
const url = dashboardUrlIn(await cluster.naru('dashboard'));

await t.test('the page follows a pod, rolls out the example and shows a failover', async (t) => {
  t.match(url, containing(`http://127.0.0.1:${port}/#token=`));
  await tourDashboard(t, { url });
  await eventually(async () => !(await cluster.kubectl('get', 'leases', '-n', 'kube-system')).includes('naru-watch'));
});

await t.test('the page shows stuck rollouts, broken routes, unready and failed pods, and cordoned nodes', async (t) => {
  await showStates(t, {
    url,
    kubectl: async (...args) => await cluster.kubectl(...args),
    apply: async (...items) => await apply(cluster, ...items),
    shellImage: 'host',
  });
});

await t.test('a page with an old token shows a command that prints the URL of this data directory', async (t) => {
  await using browser = await launchBrowser();
  const { page } = await openPage(browser, `${url}-old`);
  const command = await page.getByRole('alert').locator('code').first().innerText();
  t.equal(dashboardUrlIn((await runProgram('sh', ['-c', command])).stdout), url, command);
});

await t.test('the page is smaller than 150 KB gzipped', async (t) => {
  const dir = pageDirOf(root);
  const sizes = await Promise.all(
    (await readdir(dir)).map(async (file) => gzipSync(await readFile(join(dir, file))).length),
  );
  t.ok(sizes.length > 0 && sizes.reduce((sum, each) => sum + each) < 150_000, String(sizes));
});

await t.test("the dashboard's identity reads no Secrets, and writes only the example", async (t) => {
  for (const [request, expected] of [
    ['list pods --all-namespaces', 'yes'],
    ['patch deployment/hello -n naru-demo', 'yes'],
    ['get secrets -n naru-demo', 'no'],
    ['list secrets --all-namespaces', 'no'],
    ['create pods -n naru-demo', 'no'],
    ['create pods --subresource=exec -n naru-demo', 'no'],
    ['patch deployment/hello -n default', 'no'],
    ['delete pods -n kube-system', 'no'],
    ['create rolebindings -n naru-demo', 'no'],
  ] as const) {
    const args = ['auth', 'can-i', '--as=system:dashboard', ...request.split(' ')];
    t.equal((await cluster.kubectlResult(args, { allowFailure: true })).stdout.trim(), expected, request);
  }
});

await t.test(
  'the page explains a stuck pod, fits a phone screen in Korean, and works without an API server',
  async (t) => {
    await using browser = await launchBrowser();
    const { page, errors } = await openPage(browser, url);
    await sees(page.locator('.nodes'), /node-2/u);
    const overrides = { metadata: { annotations: { note: '<b>bold</b>' } }, spec: { nodeSelector: { disk: 'ssd' } } };
    await cluster.kubectl('run', 'stuck', '--image=naru.dev/hello:1', `--overrides=${JSON.stringify(overrides)}`);
    await button(page, /^default\/stuck/u).click();
    await sees(page.getByRole('dialog'), /note: <b>bold<\/b>/u);
    await button(page, "Show this pod's life").click();
    await sees(
      page.locator('.waiting'),
      /Stopped here\. Waiting for the scheduler[^]*didn't match Pod's node affinity/u,
    );
    t.equal(await act(page, 'Delete this pod'), 'kubectl -n default delete pod stuck');
    t.match(
      await cluster.kubectl('get', 'pod', 'stuck'),
      /Pending/u,
      'outside the example, the page only shows the command',
    );

    const phone = await openPage(browser, url, {
      locale: 'ko-KR',
      viewport: { width: 360, height: 700 },
      colorScheme: 'dark',
    });
    for (const [view, content] of [
      ['파드의 생애', '.step'],
      ['워크로드', '.route'],
      ['장애 조치', '.timeline'],
      ['클러스터', '.node'],
    ] as const) {
      await goTo(phone.page, view);
      await phone.page.locator(content).first().waitFor();
      t.equal(await phone.page.evaluate('document.documentElement.scrollWidth'), 360, `${view} fits the screen`);
    }
    await phone.page.close();

    await goTo(page, 'Cluster');
    for (const name of ['apiserver-1', 'apiserver-2']) await cluster.naru('kill', name);
    await sees(page.getByRole('alert'), /as of [^]*no API server is reachable/u);
    const [, leader = ''] = await sees(page.locator('.store'), /(kv-\d)\s+Leader/u);
    await page.setViewportSize({ width: 1366, height: 768 });
    await button(page, 'Kill the leader').click();
    await sees(page.locator('.command-bar'), /Equivalent command/u);
    await sees(page.locator('.incident'), new RegExp(`Failover from ${leader} to`, 'u'));
    await page.evaluate('scrollTo(0, 0)');
    t.notOk(await sharesHeight(page, '.command-bar', '.card'), 'the command bar covers no content');
    const labels = '.markers :not(.marker *, :empty, :has(*))';
    t.notOk(await sharesHeight(page, labels, '.marker'), "no marker can cover an election's label");
    await button(page, 'Close').click();
    await page.locator('[data-process=apiserver-1]').click();
    await act(page, 'Restart');
    await sees(page.getByRole('alert'), /^$/u);
    await cluster.kubectl('delete', 'pod', 'stuck');
    await button(page, /^default\/stuck/u).waitFor({ state: 'detached' });

    await cluster.naru('down', '--grace-period=0');
    await sees(page.getByRole('alert'), /server is not responding/u);
    t.strictSame([...errors, ...phone.errors], []);
  },
);

await t.test('a restarted cluster has a new dashboard token, and another port if the default is in use', async (t) => {
  await using taken = createServer().listen(port, '127.0.0.1');
  await once(taken, 'listening');
  const printed = dashboardUrlIn(await cluster.up());
  t.equal(dashboardUrlIn(await cluster.naru('dashboard')), printed);
  t.not(new URL(printed).port, String(port));
  t.not(new URL(printed).hash, new URL(url).hash);
  t.equal((await fetch(printed)).status, 200);
});
