/** Files through which Compose services coordinate. The engine may start services in any order, so each waits for its files. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { until } from '@naru/component/poll';
import type { CommandContext } from '../../base/terminal.ts';

/** Holds the `naru join` command that the `token` service writes for the nodes. */
export const JOIN_FILE = '/token/join';
/** Holds the container's health check, which scripts/healthy.sh runs. */
export const HEALTH_FILE = '/run/health-check';
/** Holds the dashboard's URL and token. It is in no volume, so only the front service's container can read it. */
export const DASHBOARD_FILE = '/run/dashboard-url';
const POLL_MS = 50;
const REPORT_AFTER_MS = 10_000;

/** @returns false if the signal aborted first */
export async function waitForFiles(
  paths: readonly string[],
  { signal, print }: Pick<CommandContext, 'signal' | 'print'>,
): Promise<boolean> {
  const missing = (): readonly string[] => paths.filter((each) => !existsSync(each));
  const isOver = (): boolean => signal.aborted || missing().length === 0;
  if (!(await until(isOver, REPORT_AFTER_MS, { intervalMs: POLL_MS }))) print(`waiting for ${missing().join(', ')}`);
  await until(isOver, Infinity, { intervalMs: POLL_MS });
  return !signal.aborted;
}

/** Declares the container's health check: this plain HTTP URL must respond with `status`. */
export async function declareHealthCheck(url: string, status = 200): Promise<void> {
  const { hostname, port, pathname } = new URL(url);
  await writeFile(HEALTH_FILE, `${hostname} ${port} ${pathname} ${status}\n`);
}
