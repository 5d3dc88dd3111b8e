// An ingress with nginx or HAProxy, and what an operator can see of it: the log, the metrics and the processes.
import assert from 'node:assert/strict';
import { readFile, readlink } from 'node:fs/promises';
import type { IngressOptions } from '@naru/ingress';
import { eventually, freePort, settle } from '@naru/testkit';
import { pino } from 'pino';
import { request } from 'undici';
import { IngressFixture } from '../../../packages/ingress/test/ingress-fixture.ts';
import { underTest } from '../../../packages/ingress/test/proxy-under-test.ts';

assert.ok(underTest.nativeProxy?.program, 'run this file through run.ts');
export const proxy = { ...underTest.nativeProxy, program: underTest.nativeProxy.program };

export async function childrenOf(pid: number): Promise<number[]> {
  return (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).split(' ').filter(Boolean).map(Number);
}

export async function observedIngress(options: Partial<IngressOptions> = {}) {
  const logs: Record<string, unknown>[] = [];
  const logger = pino({}, { write: (line) => logs.push(JSON.parse(line) as Record<string, unknown>) });
  const healthz = { host: '127.0.0.1', port: await freePort() };
  const fixture = await IngressFixture.start({ accessLog: true, healthz, ...options }, logger);
  const reloads = async (): Promise<number> => {
    await settle();
    return await fixture.ingress.configured();
  };
  return Object.assign(fixture, {
    logs,
    reloads,
    /** The lines of a metric, without its name. */
    async metric(name: string): Promise<string[]> {
      await reloads();
      const { body } = await request(`http://127.0.0.1:${healthz.port}/metrics`, { reset: true });
      return (await body.text())
        .split('\n')
        .flatMap((line) => (line.startsWith(name) ? [line.slice(name.length)] : []));
    },
    async readiness(): Promise<string> {
      return await (await request(`http://127.0.0.1:${healthz.port}/readyz`, { reset: true })).body.text();
    },
    /** The access log's entry for a URL. */
    logged: async (url: string) => await eventually(() => logs.find((each) => each['url'] === url) ?? false),
    async master(): Promise<{ readonly pid: number; readonly dir: string }> {
      for (const pid of await childrenOf(process.pid)) {
        const dir = await readlink(`/proc/${pid}/cwd`).catch(() => '');
        if (dir.includes('/naru-ingress-')) return { pid, dir };
      }
      throw new Error(`${proxy.name} is not running`);
    },
  });
}
