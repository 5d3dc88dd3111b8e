import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { eventually, runProgram, type ProcessCluster } from '@naru/testkit';
import type { MemoryCgroup } from './memory-cgroup.ts';

export const NS = '/api/v1/namespaces/fill';
const OBJECTS_MAX = 200_000;
export const patient = { deadlineMs: 360_000 };
export const release = randomBytes(500 * 1024).toString('base64');

export interface Filling {
  readonly name: string;
  readonly path: string;
  readonly writers: number;
  readonly object: (name: string) => object;
}

export const secrets: Filling = {
  name: 'Secrets of 500 KiB',
  path: `${NS}/secrets`,
  writers: 4,
  object: (name) => ({ metadata: { name }, data: { release } }),
};

/** A cluster in a memory cgroup, and a client that fills it. */
export class LimitedCluster {
  readonly cluster: ProcessCluster;
  readonly cgroup: MemoryCgroup;
  #agent: Agent | undefined;

  constructor(cluster: ProcessCluster, cgroup: MemoryCgroup) {
    this.cluster = cluster;
    this.cgroup = cgroup;
  }

  /** @returns the warnings */
  async up(flags: readonly string[] = []): Promise<string> {
    const { cluster, cgroup } = this;
    const command = cluster.command('up', '--detach', '--timeout=5m', `--port-base=${cluster.portBase}`, ...flags);
    const { stderr } = await runProgram('sh', cgroup.wrap(command), { timeoutMs: patient.deadlineMs });
    const pem = readFileSync(join(cluster.dataDir, 'admin.pem'));
    this.#agent = new Agent({ keepAlive: true, ca: pem, cert: pem, key: pem });
    return stderr;
  }

  /** Resolves when the response headers arrive. */
  async open(method: string, path: string, body?: object, timeoutMs = patient.deadlineMs): Promise<IncomingMessage> {
    const options = {
      method,
      agent: this.#agent,
      signal: AbortSignal.timeout(timeoutMs),
      headers: { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' },
    };
    return await new Promise<IncomingMessage>((resolve, reject) => {
      request(this.cluster.server + path, options, resolve)
        .on('error', reject)
        .end(JSON.stringify(body));
    });
  }

  async call(...args: Parameters<LimitedCluster['open']>): Promise<{ readonly status: number; readonly text: string }> {
    const response = await this.open(...args);
    return { status: response.statusCode ?? 0, text: await text(response) };
  }

  async ok(method: string, path: string, body?: object): Promise<string> {
    const answer = await this.call(method, path, body);
    assert.ok(answer.status < 300, `${method} ${path}: ${answer.text.slice(0, 500)}`);
    return answer.text;
  }

  /** The share of the memory budget that is in use. */
  async budgetShare(): Promise<number> {
    const metrics = await this.ok('GET', '/metrics');
    const [, budget] = /^naru_object_quota_bytes\{storage="memory"\} (\S+)$/mu.exec(metrics) ?? [];
    const [, used] = /^naru_object_quota_used_bytes\{storage="memory"\} (\S+)$/mu.exec(metrics) ?? [];
    return Number(used) / Number(budget);
  }

  async count(path: string): Promise<number> {
    const { items } = JSON.parse(await this.ok('GET', path)) as { items: { metadata: { name: string } }[] };
    return items.filter(({ metadata }) => metadata.name.includes('fill-')).length;
  }

  async delete(path: string): Promise<void> {
    await this.ok('DELETE', path);
    await eventually(async () => (await this.call('GET', path)).status === 404, patient);
  }

  async createUntilRefused({
    path,
    object,
    writers,
  }: Filling): Promise<{ readonly created: number; readonly refusals: readonly string[] }> {
    let sent = 0;
    const write = async (): Promise<string> => {
      while (sent < OBJECTS_MAX) {
        const answer = await this.call('POST', path, object(`fill-${sent++}`));
        if (answer.status !== 201) return answer.text;
      }
      return 'no refusal';
    };
    const refusals = await Promise.all(Array.from({ length: writers }, write));
    return { created: sent - writers, refusals };
  }
}
