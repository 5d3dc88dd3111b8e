// The dashboard of `naru up` with container nodes.
import { runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { BUSYBOX_IMAGE } from '../containers/busybox-image.ts';
import { apply, startContainerCluster } from '../containers/container-cluster.ts';
import { dashboardUrlIn, launchBrowser, openPage } from '../e2e/browser.ts';
import { showStates } from '../e2e/dashboard-states.ts';
import { button, sees, tourDashboard } from '../e2e/dashboard-tour.ts';

const cluster = await startContainerCluster(t, { flags: ['--kv=3'] });
const url = dashboardUrlIn(await cluster.naru('dashboard'));

await t.test('the page follows a pod, rolls out the example and shows a failover', async (t) => {
  await tourDashboard(t, { url });
});

await t.test('the page shows stuck rollouts, broken routes, unready and failed pods, and cordoned nodes', async (t) => {
  await showStates(t, {
    url,
    kubectl: async (...args) => await cluster.kubectl(...args),
    apply: async (...items) => await apply(cluster, ...items),
    shellImage: BUSYBOX_IMAGE,
  });
});

await t.test('the pods of a killed kubelet are not ready', async (t) => {
  await using browser = await launchBrowser();
  const { page, errors } = await openPage(browser, url);
  await cluster.kubectl('run', 'orphan', '--image=naru.dev/hello:1', '--overrides={"spec":{"nodeName":"node-2"}}');
  await button(page, 'default/orphan: Ready').waitFor();
  await cluster.naru('kill', 'kubelet-2');
  await button(page, 'default/orphan: Not ready').click();
  await button(page, "Show this pod's life").click();
  await sees(page.locator('.waiting'), /kubelet-2: Down/u);
  t.strictSame(errors, []);
});

await t.test(
  'after a restart, the page shows the command for the new URL, and recovers when another tab opens it',
  async (t) => {
    await using browser = await launchBrowser();
    const { page, errors } = await openPage(browser, url);
    await sees(page.locator('.top'), /Live/u);
    await cluster.naru('down', '--grace-period=0');
    await cluster.up();
    await sees(page.getByRole('alert'), /needs the token/u);
    const { stdout } = await runProgram('sh', ['-c', await page.getByRole('alert').locator('code').innerText()]);
    const tab = await page.context().newPage();
    await tab.goto(dashboardUrlIn(stdout));
    await sees(page.locator('.top'), /Live/u);
    t.strictSame(errors, []);
  },
);
