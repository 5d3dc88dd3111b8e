/** A user's tour of the dashboard, in headless Chromium. It runs on process nodes, on container nodes and on Compose. */
import { eventually } from '@naru/testkit';
import type { Locator, Page } from 'playwright-core';
import { containing, type Test } from '@naru/testkit/tap';
import { getGlobalDispatcher, request } from 'undici';
import { launchBrowser, openPage } from './browser.ts';

const MARKUP = '<img/src=x/onerror=alert(1)><b>bold</b>';
const patiently = { deadlineMs: 240_000 } as const;

export interface TouredCluster {
  readonly url: string;
  /** Set if the page only shows the commands for processes. Runs one as the user would. */
  readonly runCommand?: (command: string) => Promise<unknown>;
}

export const button = (page: Page, name: string | RegExp): Locator => page.getByRole('button', { name }).first();
export const goTo = async (page: Page, name: string): Promise<void> =>
  await page.getByRole('link', { name, exact: true }).click();

export async function sees(locator: Locator, pattern: RegExp): Promise<RegExpExecArray> {
  return await eventually(async () => {
    const text = (await locator.allInnerTexts()).join('\n');
    const match = pattern.exec(text);
    if (match === null) throw new Error(`${String(pattern)} is not in: ${text}`);
    return match;
  }, patiently);
}

/** Clicks an action, and waits until it has run. @returns its command */
export async function act(
  page: Page,
  name: string | RegExp,
  { runCommand }: Omit<TouredCluster, 'url'> = {},
): Promise<string> {
  await button(page, name).click();
  const bar = page.locator('.command-bar');
  const [label] = await sees(bar, /Equivalent command|Run this in a terminal/u);
  const command = await bar.locator('code').innerText();
  const errors = await bar.locator('.notice').allInnerTexts();
  if (errors.length > 0) throw new Error(`${command}: ${errors.join()}`);
  await bar.getByRole('button', { name: 'Close' }).click();
  if (label === 'Run this in a terminal') await runCommand?.(command);
  return command;
}

async function followPod(t: Test, page: Page): Promise<void> {
  await sees(page.locator('.nodes'), /node-2/u);
  await sees(page.locator('.loops'), /Lease renewed/u);
  await sees(page.locator('.tier.api'), /Memory budget \d+%/u);
  t.match(await act(page, 'Deploy the example'), /^kubectl apply -f \S*examples\/dashboard\.yaml$/u);
  await goTo(page, "A pod's life");
  await page.getByRole('searchbox').fill('naru-demo/');
  await page.locator('.pod-list button').first().click();
  await page.locator('[data-step=addedToEndpoints]').waitFor();
  const authors = {
    requested: 'naru-dashboard',
    noticed: 'kube-controller-manager',
    created: 'kube-controller-manager',
    bound: 'default-scheduler',
    pulled: 'kubelet',
    started: 'kubelet',
    ready: 'kubelet',
    addedToEndpoints: 'kube-controller-manager',
  };
  const revisions: number[] = [];
  for (const [kind, author] of Object.entries(authors)) {
    const [, revision] = await sees(
      page.locator(`[data-step=${kind}]`).first(),
      new RegExp(`stored, rev (\\d+)[^]*by ${author}`, 'u'),
    );
    // Events are sent in the background, so they have no fixed place among the pod's own writes.
    if (kind !== 'pulled' && kind !== 'started') revisions.push(Number(revision));
  }
  t.strictSame(
    revisions,
    revisions.toSorted((a, b) => a - b),
    "the pod's timeline is in revision order",
  );
  await page.locator('[data-step=bound] summary').focus();
  await page.keyboard.press('Enter');
  t.match(
    await page.locator('[data-step=bound] .diff').innerText(),
    /\+ spec\.nodeName: node-\d/u,
    'the keyboard opens the diff',
  );
}

async function readLog(t: Test, page: Page): Promise<void> {
  await goTo(page, 'Workloads');
  await act(page, 'Scale down');
  await sees(page.locator('[data-workload="naru-demo/hello"]'), /^2\s+desired/mu);
  await act(page, 'Scale down');
  const pods = page.locator('[data-workload="naru-demo/hello"] .chip');
  await eventually(async () => (await pods.count()) === 1, patiently);
  const { host, port } = new URL((await page.getByRole('link', { name: /^Open/u }).getAttribute('href')) ?? '');
  await pods.click();
  const panel = page.getByRole('dialog');
  await sees(panel, /kind: Pod/u);
  await button(page, /^Events$/u).click();
  await sees(panel, /Successfully assigned/u);
  await button(page, /^Logs$/u).click();
  // The example logs each request line.
  await eventually(async () => {
    const target = { origin: `http://127.0.0.1:${port}`, path: `/${MARKUP}`, method: 'GET', headers: { host } };
    const { body } = await getGlobalDispatcher().request(target);
    return (await body.text()).startsWith('hello from');
  }, patiently);
  await sees(panel.locator('pre'), /onerror/u);
  t.match(await panel.locator('pre').innerText(), containing(MARKUP), 'markup in a log line stays text');
  t.equal(await panel.locator('pre *').count(), 0);
  await page.keyboard.press('Escape');
}

async function rollOut(t: Test, page: Page): Promise<void> {
  const workload = page.locator('[data-workload="naru-demo/hello"]');
  const serves = async (revision: number, tag: number): Promise<unknown> =>
    await sees(
      workload.locator(`[data-revision="${revision}"]`),
      new RegExp(`current[^]*hello:${tag}\\s+1\\s+desired\\s+1\\s+ready`, 'u'),
    );
  t.equal(await act(page, 'Roll out'), 'kubectl -n naru-demo set image deployment/hello hello=naru.dev/hello:2');
  await serves(2, 2);
  // The second click of a double click, after the page has seen the effect of the first.
  await button(page, 'Roll out').hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  t.equal(await page.locator('.command-bar').count(), 0, 'a double click starts one rollout');
  t.equal(await act(page, 'Roll back'), 'kubectl -n naru-demo rollout undo deployment/hello --to-revision=1');
  await serves(3, 1);
  const pod = workload.locator('[data-revision="3"] .chip.ready');
  const before = await pod.getAttribute('title');
  await pod.click();
  await act(page, 'Delete this pod');
  await sees(page.getByRole('dialog'), /has been deleted/u);
  await page.keyboard.press('Escape');
  t.not(await pod.getAttribute('title'), before, 'a deleted pod is replaced');
  await sees(
    page.locator('[data-route="naru-demo/hello"]'),
    /hello\.localhost\/[^]*Service[^]*:8080[^]*\d+\.\d+\.\d+\.\d+$/u,
  );
}

/** A browser opens at most six HTTP/1.1 connections to a host. */
async function openTabs(t: Test, page: Page): Promise<void> {
  const tabs: Page[] = [];
  for (let i = 0; i < 6; i++) {
    const tab = await page.context().newPage();
    tabs.push(tab);
    await tab.goto(page.url());
    await sees(tab.locator('.top'), /Live/u);
  }
  t.equal(await act(page, 'Scale up'), 'kubectl -n naru-demo scale deployment/hello --replicas=2');
  for (const tab of tabs) await sees(tab.locator('[data-workload="naru-demo/hello"]'), /^2\s+desired/mu);
  for (const tab of tabs) await tab.close();
}

async function failOver(t: Test, page: Page, cluster: TouredCluster): Promise<void> {
  await goTo(page, 'Cluster');
  const store = page.locator('.store');
  const [, first = ''] = await sees(store, /(kv-\d)\s+Leader/u);
  t.match(await act(page, 'Kill the leader', cluster), containing(` kill ${first}`));
  await sees(store, new RegExp(`${first}\\s+Down`, 'u'));
  const incident = page.locator('.incident');
  await sees(incident, new RegExp(`Failover from ${first} to kv-\\d[^]*Writes paused for \\d`, 'u'));
  const shown = await incident.innerText();
  t.match(shown, /\b0 of [1-9][\d,]* acknowledged writes lost/u);
  for (const milestone of ['Last write before', 'stops responding', 'wins the election', 'First write after'])
    t.match(shown, containing(milestone));

  await act(page, 'Kill the leader', cluster);
  await sees(store, /No quorum\s+1 of 3/u);
  await sees(incident, /Quorum lost[^]*Writes blocked/u);
  await sees(page.getByRole('alert'), /Nodes, pods and Leases are as of/u);
  t.match(await page.locator('.nodes').innerText(), /stale[^]*node-1/u, 'the last known objects stay, marked as stale');

  await act(page, `Bring ${first} back`, cluster);
  await sees(store, /2 of 3/u);
  await act(page, /^Bring kv-\d back/u, cluster);
  await sees(store, /3 of 3/u);
  await sees(page.getByRole('alert'), /^$/u);
  await goTo(page, 'Failover');
  await sees(page.locator('.incident'), /Quorum lost and restored[^]*has caught up/u);
  t.notMatch(await page.locator('main').innerText(), /[1-9]\d* of [\d,]+ acknowledged/u, 'no write was lost');
}

async function pause(page: Page, cluster: TouredCluster): Promise<void> {
  await goTo(page, 'Cluster');
  for (const [action, state] of [
    ['pause', /Paused/u],
    ['(resume|unpause)', /Running/u],
  ] as const) {
    const scheduler = page.locator('[data-process=scheduler]');
    await scheduler.click();
    const [command] = await sees(page.getByRole('dialog'), new RegExp(`^.* ${action} scheduler.*$`, 'mu'));
    if (cluster.runCommand === undefined) await act(page, action === 'pause' ? 'Pause' : 'Resume');
    else await cluster.runCommand(command);
    await page.keyboard.press('Escape');
    await sees(scheduler, state);
  }
}

export async function tourDashboard(t: Test, cluster: TouredCluster): Promise<void> {
  const { origin, hash } = new URL(cluster.url);
  const authorization = `Bearer ${hash.replace('#token=', '')}`;
  const statusOf = async (headers: Record<string, string>): Promise<number> => {
    const { statusCode, body } = await request(`${origin}/api/objects/none`, { headers });
    await body.dump();
    return statusCode;
  };
  t.equal(await statusOf({ authorization }), 404);
  t.equal(await statusOf({}), 401, 'a request without the token gets 401');
  t.equal(await statusOf({ authorization, origin: 'http://127.0.0.1:30080' }), 403, 'a cross-origin request gets 403');

  await using browser = await launchBrowser();
  const { page, errors } = await openPage(browser, origin);
  await sees(page.getByRole('alert'), /needs the token/u);
  await page.goto(cluster.url);
  await page.locator('.architecture').waitFor();
  t.notMatch(page.url(), /token/u, 'the token is removed from the URL');
  await page.goto(`${origin}/#token=old`);
  await page.waitForURL((url) => url.hash === '');
  await followPod(t, page);
  await readLog(t, page);
  await rollOut(t, page);
  await openTabs(t, page);
  await failOver(t, page, cluster);
  await pause(page, cluster);
  t.strictSame(await page.context().cookies(), []);
  t.strictSame(errors, []);
}
