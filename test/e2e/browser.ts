/** Headless Chromium for the dashboard's tests and its screenshot. */
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import { ensureChromium } from '../../scripts/programs.ts';

const STEP_TIMEOUT_MS = 120_000;

export async function launchBrowser(): Promise<Browser> {
  // No name resolves, so the browser's own background requests stay on this machine.
  const args = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--disable-gpu', '--no-proxy-server'];
  return await chromium.launch({ executablePath: await ensureChromium(), args, timeout: STEP_TIMEOUT_MS });
}

export interface OpenPage {
  readonly page: Page;
  /** Uncaught exceptions and Content Security Policy violations. */
  readonly errors: readonly string[];
}

export async function openPage(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<OpenPage> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: 'en-US', ...options });
  const errors: string[] = [];
  page.setDefaultTimeout(STEP_TIMEOUT_MS);
  page.on('pageerror', (error) => errors.push(error.message));
  page.on('console', (message) => {
    if (/Content Security Policy|Trusted/iu.test(message.text())) errors.push(message.text());
  });
  await page.goto(url);
  return { page, errors };
}

/** The URL in the output of `naru up` or `naru dashboard`. */
export function dashboardUrlIn(output: string): string {
  const [, url] = /dashboard: (http:\S+)/u.exec(output) ?? [];
  if (url === undefined) throw new Error(`no dashboard URL in: ${output}`);
  return url;
}
