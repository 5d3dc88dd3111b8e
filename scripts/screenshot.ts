// `npm run screenshot`: starts a cluster, deploys the example, kills the store's leader, and saves the README's picture.
// The language switch needs a Korean font, such as Debian's fonts-nanum.
// Compress the picture with `pngquant` afterwards, which keeps the package within its size limit.
import { join } from 'node:path';
import { ProcessCluster } from '@naru/testkit';
import { dashboardUrlIn, launchBrowser, openPage } from '../test/e2e/browser.ts';
import { act, sees } from '../test/e2e/dashboard-tour.ts';

const root = join(import.meta.dirname, '..');
const path = join(root, 'docs', 'dashboard.png');

await using cluster = await ProcessCluster.start({ root, portBase: 22_700, flags: ['--runtime=process'] });
await using browser = await launchBrowser();
const { page } = await openPage(browser, dashboardUrlIn(await cluster.naru('dashboard')), {
  viewport: { width: 1240, height: 800 },
  deviceScaleFactor: 1.5,
  reducedMotion: 'reduce',
});
await act(page, 'Deploy the example');
await page.locator('.chip.pod.ready').nth(2).waitFor();
// Wait for metrics-server's first measurements.
await sees(page.locator('.nodes'), /^(?![^]*requested)/u);
await act(page, 'Kill the leader');
const incident = page.locator('.incident[data-ongoing=false]');
const { y = 0, height = 0 } = (await incident.boundingBox()) ?? {};
await page.screenshot({ path, fullPage: true, clip: { x: 0, y: 0, width: 1240, height: y + height + 14 } });
console.log(`wrote ${path}`);
