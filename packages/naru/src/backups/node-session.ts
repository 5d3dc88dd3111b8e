/** The client of a kubelet's backup sessions. It reaches the kubelet through the API server's node proxy. */
import { randomUUID } from 'node:crypto';
import { findCondition, isNotFound, nodes } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { pause } from '@naru/component/poll';
import type { SessionCalls, SessionRequest, SessionResponse, Tools } from '@naru/node/backups';

const PING_MS = 5000;
/** The kubelet has ended the session by then. */
const RETRY_FOR_MS = 20_000;
const RETRY_MS = 500;

type Method = keyof SessionCalls;

export class NodeSession implements AsyncDisposable {
  readonly #client: Client;
  readonly #node: string;
  readonly #tools: Pick<Tools, 'signal' | 'onProgress'>;
  readonly #id = randomUUID();
  #pings: NodeJS.Timeout | undefined;
  #calls = 0;

  private constructor(client: Client, node: string, tools: Pick<Tools, 'signal' | 'onProgress'>) {
    [this.#client, this.#node, this.#tools] = [client, node, tools];
  }

  /** @throws Error if the node is gone or down */
  static async open(client: Client, name: string, tools: Pick<Tools, 'signal' | 'onProgress'>): Promise<NodeSession> {
    const node = await unlessGone(client.get(nodes, name));
    if (node === undefined) throw new Error(`node ${name} does not exist`);
    // A restored copy of the cluster can reach the original's kubelets, but they do not report to it.
    if (findCondition(node.status?.conditions, 'Ready')?.status === 'Unknown') throw new Error(`node ${name} is down`);
    const session = new NodeSession(client, name, tools);
    await session.call('ping', {});
    session.#pings = setInterval(() => void session.#notify('ping'), PING_MS);
    return session;
  }

  async call<M extends Method>(
    method: M,
    argument: Parameters<SessionCalls[M]>[0],
  ): Promise<Awaited<ReturnType<SessionCalls[M]>>> {
    const { signal, onProgress } = this.#tools;
    const request = { number: this.#calls++, method, argument };
    for (let heardMs = performance.now(); ;) {
      signal.throwIfAborted();
      const response = await this.#send(request, signal).catch(async (cause: unknown) => {
        if (isNotFound(cause))
          throw new Error(`the kubelet of ${this.#node} cannot take backups; upgrade naru on its machine`, { cause });
        if (performance.now() - heardMs > RETRY_FOR_MS)
          throw new Error(`node ${this.#node} does not answer: ${messageOf(cause)}`, { cause });
        await pause(RETRY_MS, signal);
      });
      if (!response) continue;
      heardMs = performance.now();
      if (response.state === 'done') return response.result as Awaited<ReturnType<SessionCalls[M]>>;
      if (response.state === 'failed') throw new Error(`on ${this.#node}: ${response.message}`);
      if (response.progress !== undefined) onProgress?.(response.progress);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#pings);
    await this.#notify('close');
  }

  /** If this fails, the session ends by itself. */
  async #notify(method: 'ping' | 'close'): Promise<void> {
    await this.#send({ number: -1, method, argument: {} }).catch(() => undefined);
  }

  async #send(request: Omit<SessionRequest, 'session'>, signal?: AbortSignal): Promise<SessionResponse> {
    const options = { body: { session: this.#id, ...request }, ...(signal && { signal }) };
    const path = `/api/v1/nodes/${this.#node}/proxy/backupSessions`;
    return (await this.#client.raw('POST', path, options)) as SessionResponse;
  }
}
