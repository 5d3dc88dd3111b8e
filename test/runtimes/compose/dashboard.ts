// The dashboard under Compose, beyond the tour of ../compose.test.ts.
import type { Test } from '@naru/testkit/tap';
import { BUSYBOX_IMAGE } from '../../containers/busybox-image.ts';
import type { ComposeProject } from '../../containers/compose-project.ts';
import { dashboardUrlIn, launchBrowser, openPage } from '../../e2e/browser.ts';
import { showStates } from '../../e2e/dashboard-states.ts';
import { sees } from '../../e2e/dashboard-tour.ts';

export async function testDashboard(t: Test, project: ComposeProject): Promise<void> {
  const { type, ready, apply } = project;
  await type('docker compose up --detach');
  await ready();
  await type('docker compose cp naru:/naru/admin.kubeconfig .');
  await type('export KUBECONFIG=$PWD/admin.kubeconfig');
  await project.loadBusybox();
  const url = dashboardUrlIn(await project.naru('dashboard'));

  await t.test(
    'the page shows stuck rollouts, broken routes, unready and failed pods, and cordoned nodes',
    async (t) => {
      const kubectl = async (...args: readonly string[]): Promise<string> => await type(`kubectl ${args.join(' ')}`);
      await showStates(t, { url, kubectl, apply, shellImage: BUSYBOX_IMAGE });
    },
  );

  await t.test('after a restart, the page shows the command that prints the new URL', async (t) => {
    await using browser = await launchBrowser();
    const { page, errors } = await openPage(browser, url);
    await sees(page.locator('.top'), /Live/u);
    await type('docker compose restart naru');
    await ready();
    await sees(page.getByRole('alert'), /needs the token/u);
    const command = await page.getByRole('alert').locator('code').innerText();
    await page.goto(dashboardUrlIn(await type(`${command} < /dev/null`)));
    await sees(page.locator('.top'), /Live/u);
    t.strictSame(errors, []);
  });
}
