import { statSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { resolves } from '@naru/component';
import { Client, type Dispatcher } from 'undici';
import { NotRunningError, RefusedError } from '../../base/errors.ts';
import type { Successor } from '../handover.ts';
import type { ClusterStatus } from '../supervisor.ts';
import type { ControlAction, StopMessage } from './control-server.ts';
import { controlSocketAddress, controlSocketPath } from './control-socket.ts';

const REQUEST_TIMEOUT_MS = 60_000;

type RequestOptions = Pick<Dispatcher.RequestOptions, 'headers' | 'body' | 'headersTimeout'>;

/** A client for the control socket of a data directory's supervisor. */
export class ControlClient {
  readonly #dataDir: string;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  async status(timeoutMs = REQUEST_TIMEOUT_MS): Promise<ClusterStatus> {
    return (await this.#call('GET', '/status', { headersTimeout: timeoutMs })) as ClusterStatus;
  }

  /** Whether a supervisor answers in time. */
  async isRunning(timeoutMs = REQUEST_TIMEOUT_MS): Promise<boolean> {
    return await resolves(this.status(timeoutMs));
  }

  /** See `HealthWatch.diagnose`. Empty if the request fails. */
  async diagnose(): Promise<readonly string[]> {
    return (await this.#call('GET', '/diagnosis').catch(() => [])) as readonly string[];
  }

  /** See `HostKeeper.faults`. Empty if the request fails. */
  async hostFaults(): Promise<readonly string[]> {
    return (await this.#call('GET', '/host').catch(() => [])) as readonly string[];
  }

  /** @throws RefusedError if the supervisor is shutting down */
  async refuseWhileStopping(): Promise<void> {
    const status = await this.status().catch(() => undefined);
    if (status?.stopping === true)
      throw new RefusedError(`the cluster in ${this.#dataDir} is still stopping; run \`naru down\` to wait for it`);
  }

  /** Starts the shutdown, unless it is in progress. `graceMs` caps the pods' remaining grace period. */
  async stop(graceMs?: number): Promise<void> {
    await this.#call('POST', graceMs === undefined ? '/stop' : `/stop?graceMs=${Math.ceil(graceMs)}`);
  }

  /**
   * Like `stop`, but prints the progress until all processes have exited.
   * @returns an error message for each container or mount that remains on the nodes
   */
  async stopAndFollow(graceMs: number | undefined, print: (line: string) => void): Promise<readonly string[]> {
    const path = `/stop?follow${graceMs === undefined ? '' : `&graceMs=${Math.ceil(graceMs)}`}`;
    return await this.#request('POST', path, async (body) => {
      let errors: readonly string[] = [];
      try {
        for await (const line of createInterface({ input: body })) {
          const message = JSON.parse(line) as StopMessage;
          if (message.progress !== undefined) print(message.progress);
          errors = message.errors ?? errors;
        }
      } catch {
        return ['the supervisor exited before the shutdown was complete'];
      }
      return errors;
    });
  }

  /** @returns the names of the affected processes */
  async act(action: ControlAction, name: string): Promise<readonly string[]> {
    const answer = await this.#call('POST', `/${action}/${encodeURIComponent(name)}`);
    return (answer as { readonly processes: readonly string[] }).processes;
  }

  /** Asks the supervisor to replace itself, and returns before the successor has started. */
  async handOver(successor: Successor): Promise<void> {
    const headers = { 'content-type': 'application/json' };
    await this.#call('POST', '/handover', { headers, body: JSON.stringify(successor) });
  }

  /** See `ProcessControl.replace`. */
  async replace(name: string, timeoutMs: number): Promise<Readonly<Record<string, number>>> {
    const path = `/replace/${encodeURIComponent(name)}?timeoutMs=${Math.ceil(timeoutMs)}`;
    // A step starts at most two processes.
    const headersTimeout = 2 * timeoutMs + REQUEST_TIMEOUT_MS;
    return (await this.#call('POST', path, { headersTimeout })) as Record<string, number>;
  }

  /** @throws NotRunningError, or the system's error if the directory is another user's */
  #address(): Disposable & { readonly path: string } {
    const dataDir = this.#dataDir;
    if (statSync(controlSocketPath(dataDir), { throwIfNoEntry: false }) === undefined)
      throw new NotRunningError(`no cluster is running in ${dataDir}`);
    return controlSocketAddress(dataDir);
  }

  async #call(method: 'GET' | 'POST', path: string, options: RequestOptions = {}): Promise<unknown> {
    return await this.#request(method, path, async (body) => await body.json(), options);
  }

  async #request<T>(
    method: 'GET' | 'POST',
    path: string,
    read: (body: Dispatcher.ResponseData['body']) => Promise<T>,
    options: RequestOptions = {},
  ): Promise<T> {
    using address = this.#address();
    const client = new Client('http://naru', {
      socketPath: address.path,
      headersTimeout: REQUEST_TIMEOUT_MS,
      bodyTimeout: 0,
    });
    try {
      const { statusCode, body } = await client.request({ method, path, ...options });
      if (statusCode !== 200)
        throw new RefusedError(((await body.json()) as { message?: string }).message ?? `status ${statusCode}`);
      return await read(body);
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (code === 'ECONNREFUSED' || code === 'ENOENT')
        throw new NotRunningError(`no cluster is running in ${this.#dataDir}`);
      throw error;
    } finally {
      await client.destroy();
    }
  }
}
