import { chmod, rm } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { finished } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { withoutSchemas } from '@naru/component';
import { fastify, type FastifyInstance } from 'fastify';
import { RefusedError } from '../../base/errors.ts';
import { checkSuccessor, execSuccessor, isSuccessor, waitForCommands } from '../handover.ts';
import { UnknownProcessError } from '../processes/process-control.ts';
import type { ClusterStatus, Supervisor } from '../supervisor.ts';
import { controlSocketAddress, controlSocketPath } from './control-socket.ts';

const controlActions = ['kill', 'pause', 'resume', 'restart'] as const;
export type ControlAction = (typeof controlActions)[number];

const PROGRESS_POLL_MS = 100;

/** One line of the response to `POST /stop?follow`. The last line has `errors`, which lists remaining containers and mounts. */
export interface StopMessage {
  readonly progress?: string;
  readonly errors?: readonly string[];
}

/** Streams the shutdown progress as JSON lines until the shutdown completes. */
async function followStop(supervisor: Supervisor, response: ServerResponse): Promise<void> {
  const send = (message: StopMessage): boolean => response.write(`${JSON.stringify(message)}\n`);
  response.writeHead(200, { 'content-type': 'application/x-ndjson' }).flushHeaders();
  let errors: readonly string[] | undefined;
  for (let sent = 0; errors === undefined; sent = supervisor.stopProgress.length) {
    errors = await Promise.race([supervisor.stopped, delay(PROGRESS_POLL_MS, undefined)]);
    for (const progress of supervisor.stopProgress.slice(sent)) send({ progress });
  }
  send({ errors });
  response.end();
  await finished(response).catch(() => undefined);
}

/** Serves the other `naru` commands over a unix socket that only this user can open. */
export class ControlServer implements AsyncDisposable {
  readonly #app: FastifyInstance;
  readonly #dataDir: string;
  #address: Disposable | undefined;
  readonly #followers: Promise<void>[] = [];

  constructor(options: {
    readonly supervisor: Supervisor;
    readonly dataDir: string;
    /** What the supervisor's services add to its status, or change in it. */
    readonly moreStatus?: () => Partial<ClusterStatus>;
    /** Describes what is wrong with the host. */
    readonly hostFaults?: (() => Promise<readonly string[]>) | undefined;
    /** Called when a client asks to stop the cluster. */
    readonly onStop: () => void;
    /** The environment of the supervisor's successor. */
    readonly env: NodeJS.ProcessEnv;
  }) {
    const { supervisor, env } = options;
    this.#dataDir = options.dataDir;
    this.#app = fastify({ logger: false, forceCloseConnections: true, schemaController: withoutSchemas });
    this.#app.setErrorHandler(async (error: Error & { readonly statusCode?: number }, _request, reply) => {
      const known = error instanceof RefusedError ? 409 : error instanceof UnknownProcessError ? 404 : undefined;
      return await reply.code(known ?? error.statusCode ?? 500).send({ message: error.message });
    });
    this.#app.get('/status', (): ClusterStatus => ({ ...supervisor.status(), ...options.moreStatus?.() }));
    this.#app.get('/diagnosis', async () => await supervisor.diagnose());
    this.#app.get('/host', async () => (await options.hostFaults?.()) ?? []);
    this.#app.post<{ Querystring: { graceMs?: string; follow?: string } }>('/stop', async ({ query }, reply) => {
      if (query.graceMs !== undefined) {
        if (!/^\d{1,15}$/u.test(query.graceMs)) return await reply.code(400).send({ message: 'invalid graceMs' });
        supervisor.shortenStop(Number(query.graceMs));
      }
      options.onStop();
      if (query.follow === undefined) return {};
      reply.hijack();
      this.#followers.push(followStop(supervisor, reply.raw));
      return undefined;
    });
    this.#app.post<{ Params: { action: string; name: string } }>('/:action/:name', async (request, reply) => {
      const action = controlActions.find((each) => each === request.params.action);
      if (action === undefined) return await reply.code(404).send({ message: 'no such action' });
      return { processes: await supervisor.control[action](request.params.name) };
    });
    this.#app.post<{ Params: { name: string }; Querystring: { timeoutMs?: string } }>(
      '/replace/:name',
      async ({ params, query }, reply) => {
        if (!/^\d{1,9}$/u.test(query.timeoutMs ?? ''))
          return await reply.code(400).send({ message: 'invalid timeoutMs' });
        return await supervisor.control.replace(params.name, Number(query.timeoutMs));
      },
    );
    this.#app.post('/handover', async ({ body }, reply) => {
      if (!isSuccessor(body)) return await reply.code(400).send({ message: 'invalid successor' });
      await checkSuccessor(body, env);
      await waitForCommands(options.dataDir);
      supervisor.control.refuseWhileBusy();
      await reply.send({});
      await supervisor.processes.flushProcessTable();
      if (supervisor.status().stopping !== true) execSuccessor(body, env);
      return undefined;
    });
  }

  async start(): Promise<void> {
    const path = controlSocketPath(this.#dataDir);
    await rm(path, { force: true });
    const address = controlSocketAddress(this.#dataDir);
    this.#address = address;
    await this.#app.listen({ path: address.path });
    await chmod(path, 0o600);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#followers);
    // This also deletes the socket.
    await this.#app.close();
    this.#address?.[Symbol.dispose]();
  }
}
