/** The kubelet's side of backups and restores of local volumes. `SessionRequest` describes the protocol. */
import { join } from 'node:path';
import { isDns1123Subdomain, keyOf } from '@naru/api';
import { messageOf, type Cancel, type Logger } from '@naru/component';
import {
  installVolume,
  setVolumeAside,
  volumeCalls,
  type SessionCalls,
  type SessionRequest,
  type SessionResponse,
} from '@naru/node/backups';
import { PodHold, referencesTo, resumePods, runLeftHooks, type HoldOptions } from './pod-hold.ts';

const IDLE_MS = 20_000;
/** How long a request waits for its call. */
const POLL_MS = 2000;
const SESSIONS_MAX = 16;

interface SessionsOptions extends Omit<HoldOptions, 'dir'> {
  readonly rootDir: string;
  /** The value of PATH. */
  readonly path: string;
  readonly locate: (volume: string) => Promise<string>;
  /** False until the kubelet knows which pods it has. */
  readonly hasAllPods: () => boolean;
  readonly logger: Logger;
}

interface Session {
  readonly calls: SessionCalls;
  readonly outcomes: Map<number, Promise<SessionResponse>>;
  readonly stop: AbortController;
  progress?: string;
  cancelExpiry?: Cancel;
}

/** Holds the records of pauses and hooks. */
export const holdsDirOf = (rootDir: string): string => join(rootDir, 'backup-holds');

export class BackupSessions implements AsyncDisposable {
  readonly #options: SessionsOptions & HoldOptions;
  readonly #sessions = new Map<string, Session>();
  #hasRecovered = false;

  constructor(options: SessionsOptions) {
    this.#options = { ...options, dir: holdsDirOf(options.rootDir) };
  }

  /** Undoes what a killed kubelet has left. @param available resolves once the runtime answers */
  async recover(available: Promise<void>): Promise<void> {
    await resumePods(this.#options.dir);
    await available;
    await runLeftHooks(this.#options);
    this.#hasRecovered = true;
  }

  async handle({ session: id, number, method, argument }: SessionRequest): Promise<SessionResponse> {
    const { clock, hasAllPods } = this.#options;
    if (!this.#hasRecovered || !hasAllPods()) throw new Error('the kubelet is still starting');
    const mayOpen = number === 0 && /^[\w-]{1,64}$/u.test(id) && this.#sessions.size < SESSIONS_MAX;
    const session = this.#sessions.get(id) ?? (mayOpen ? this.#open(id) : undefined);
    if (session === undefined) return { state: 'failed', message: 'the kubelet has restarted, or lost contact' };
    if (!Object.hasOwn(session.calls, method)) return { state: 'failed', message: `unknown method ${method}` };
    session.cancelExpiry?.();
    session.cancelExpiry = clock.after(IDLE_MS, () => void this.#close(id));
    if (method === 'ping') return { state: 'done' };
    const run = async (): Promise<SessionResponse> => {
      try {
        return { state: 'done', result: await session.calls[method](argument as never) };
      } catch (error) {
        return { state: 'failed', message: messageOf(error) };
      }
    };
    const outcome = session.outcomes.get(number) ?? run();
    session.outcomes.set(number, outcome);
    const waited = Promise.withResolvers<SessionResponse>();
    const cancel = clock.after(POLL_MS, () => waited.resolve({ state: 'running', progress: session.progress }));
    return await Promise.race([outcome, waited.promise]).finally(cancel);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#sessions.keys()].map(async (id) => await this.#close(id)));
  }

  #open(id: string): Session {
    const { rootDir, path, pods } = this.#options;
    const stop = new AbortController();
    const hold = new PodHold(id, this.#options);
    const onProgress = (text: string): void => void (session.progress = text);
    const tools = { path, cacheDir: join(rootDir, 'backup-cache'), signal: stop.signal, onProgress };
    const locate = async (volume: string): Promise<string> => {
      if (isDns1123Subdomain(volume).length > 0) throw new Error('invalid volume name');
      return await this.#options.locate(volume);
    };
    const locateUnused = async ({ volume, claim }: { readonly volume: string; readonly claim: string }) => {
      const found = await locate(volume);
      const user = pods().find(({ pod }) => referencesTo([claim], pod).length > 0);
      if (user !== undefined) throw new Error(`pod ${keyOf(user.pod)} uses the claim`);
      return found;
    };
    const calls: SessionCalls = {
      ...volumeCalls(locate, tools),
      ping: async () => undefined,
      runHooks: async (request) => await hold.runHooks(request),
      pause: async (request) => await hold.pause(request),
      release: async () => await hold.release(),
      async install(request) {
        const found = await locateUnused(request);
        return { path: found, aside: await installVolume(found, tools) };
      },
      setAside: async (request) => ({ aside: await setVolumeAside(await locateUnused(request)) }),
      close: async () => await this.#close(id),
    };
    const session: Session = { calls, outcomes: new Map(), stop };
    this.#sessions.set(id, session);
    return session;
  }

  async #close(id: string): Promise<void> {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    this.#sessions.delete(id);
    session.cancelExpiry?.();
    session.stop.abort();
    await session.calls.release({}).catch((err: unknown) => this.#options.logger.warn({ err }, 'a backup hook failed'));
  }
}
