/** Headless Chromium for tests and the dashboard's screenshot. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import { ensureChromium } from '../../scripts/programs.ts';

const STEP_TIMEOUT_MS = 120_000;

/** An HTTPS host on loopback. */
interface Site {
  readonly host: string;
  /** The SHA-256 of its public key, in base64. The browser trusts no other certificate for it. */
  readonly key: string;
}

async function launch(executablePath: string, address: string, site?: Site): Promise<Browser> {
  // No other name resolves, so the browser's own background requests stay on this machine.
  const rules = [...(site ? [`MAP ${site.host} ${address}`] : []), 'MAP * ~NOTFOUND', `EXCLUDE ${address}`];
  const args = [`--host-resolver-rules=${rules.join(', ')}`, '--disable-gpu', '--no-proxy-server'];
  if (site !== undefined) args.push(`--ignore-certificate-errors-spki-list=${site.key}`);
  return await chromium.launch({ executablePath, args, timeout: STEP_TIMEOUT_MS });
}

export async function launchBrowser(site?: Site): Promise<Browser> {
  return await launch(await ensureChromium(), '127.0.0.1', site);
}

/**
 * Launches a browser that reaches `address` from another network namespace. Chromium aborts its requests whenever an interface
 * gains or loses an address, which other tests cause in the host's namespace.
 */
export async function launchBrowserIn(namespaceFile: string, address: string): Promise<Browser> {
  const directory = await mkdtemp(join(tmpdir(), 'naru-browser-'));
  try {
    const script = join(directory, 'chromium');
    await writeFile(script, `#!/bin/sh\nexec nsenter --net='${namespaceFile}' '${await ensureChromium()}' "$@"\n`, {
      mode: 0o755,
    });
    return await launch(script, address);
  } finally {
    await rm(directory, { recursive: true });
  }
}

export interface OpenPage {
  readonly page: Page;
  /** Uncaught exceptions and Content Security Policy violations. */
  readonly errors: readonly string[];
}

export async function openPage(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<OpenPage> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: 'en-US', ...options });
  context.setDefaultTimeout(STEP_TIMEOUT_MS);
  const page = await context.newPage();
  const errors: string[] = [];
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
