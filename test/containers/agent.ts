import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { extname, join } from 'node:path';
import type { Request } from './namespace-agent.ts';

/** Controls a process in a network namespace: see namespace-agent.ts. */
export class Agent implements AsyncDisposable {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, { resolve: (text: string) => void; reject: (error: Error) => void }>();
  #id = 0;

  private constructor(namespaceFile: string) {
    const file = join(import.meta.dirname, `namespace-agent${extname(import.meta.filename)}`);
    this.#child = spawn('nsenter', [`--net=${namespaceFile}`, process.execPath, file], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    this.#child.on('message', ({ id, text, error }: { id: number; text?: string; error?: string }) => {
      const waiting = this.#waiting.get(id);
      this.#waiting.delete(id);
      if (error === undefined) waiting?.resolve(text ?? '');
      else waiting?.reject(new Error(error));
    });
  }

  static async start(namespaceFile: string): Promise<Agent> {
    const agent = new Agent(namespaceFile);
    await once(agent.#child, 'message');
    return agent;
  }

  async do(request: Request): Promise<string> {
    const id = ++this.#id;
    return await new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.#child.send({ id, request });
    });
  }

  async ask(address: string, port = 80, more: { protocol?: 'tcp' | 'udp'; from?: number } = {}): Promise<string> {
    return await this.do({ do: 'ask', protocol: 'tcp', address, port, ...more });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const ended = once(this.#child, 'exit');
    this.#child.disconnect();
    await ended;
  }
}
