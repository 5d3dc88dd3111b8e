import { mkdirSync, readdirSync, statSync, watch } from 'node:fs';
import { join } from 'node:path';
import { backoffMs, messageOf, type Clock, type Logger } from '@naru/component';
import { GrpcClient } from '../grpc/grpc-client.ts';

/** A plugin's GetInfo response. */
export interface PluginInfo {
  readonly type: string;
  readonly name: string;
  /** The socket of the plugin's service, if it differs from the registration socket. */
  readonly endpoint: string;
  readonly supportedVersions: readonly string[];
}

/** Handles the registration of one type of plugin. The registration socket distinguishes plugins with the same name. */
export interface PluginHandler {
  /** Rejects to refuse the plugin. The plugin is sent the error, and registration is retried with backoff. */
  register(plugin: PluginInfo, socket: string): Promise<void>;
  deregister(name: string, socket: string): Promise<void>;
}

interface PluginWatcherOptions {
  readonly dir: string;
  /** Handlers by plugin type. */
  readonly handlers: Readonly<Record<string, PluginHandler>>;
  /** Translates the socket path that a plugin reports to a host path. */
  readonly nodePaths?: { locate(path: string): string } | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

interface Registered {
  /** The socket's inode. A new inode at the same path means that the plugin was restarted or replaced. */
  readonly inode: number;
  readonly info?: PluginInfo;
  readonly failures: number;
  /** The earliest time of the next registration attempt. */
  readonly nextAt: number;
}

const RESCAN_MS = 10_000;
const CALL_MS = 10_000;
/** Upstream's delays between attempts. */
const retry = { baseMs: 500, maxMs: 122_000, jitter: 0 };

/** Watches the plugin registry directory for sockets, and registers each plugin with GetInfo and NotifyRegistrationStatus. */
export class PluginWatcher {
  readonly #options: PluginWatcherOptions;
  readonly #plugins = new Map<string, Registered>();
  #running: Promise<void> | undefined;
  #again = false;

  constructor(options: PluginWatcherOptions) {
    this.#options = options;
  }

  /** Resolves when the plugins that are already there have been registered or refused. Never rejects. */
  start(): Promise<void> {
    const { dir, signal, clock } = this.#options;
    mkdirSync(dir, { recursive: true, mode: 0o750 });
    watch(dir, { signal, persistent: false }, () => this.#wake());
    const rescan = (): void => {
      if (signal.aborted) return;
      this.#wake();
      clock.after(RESCAN_MS, rescan);
    };
    rescan();
    return this.#running ?? Promise.resolve();
  }

  /** Registers the plugins that are there now, without watching for others. Never rejects. */
  async scanOnce(): Promise<void> {
    this.#again = true;
    await this.#run();
  }

  #wake(): void {
    this.#again = true;
    this.#running ??= this.#run().finally(() => (this.#running = undefined));
  }

  async #run(): Promise<void> {
    const { signal, logger } = this.#options;
    while (this.#again && !signal.aborted) {
      this.#again = false;
      try {
        await this.#scan();
      } catch (error) {
        if (!signal.aborted) logger.warn({ err: messageOf(error) }, 'failed to scan the plugin directory');
      }
    }
  }

  async #scan(): Promise<void> {
    const { clock } = this.#options;
    const sockets = socketsBelow(this.#options.dir);
    for (const [path, plugin] of this.#plugins)
      if (sockets.get(path) !== plugin.inode) {
        // A plugin whose socket was replaced is registered again without being deregistered first.
        if (!sockets.has(path)) await this.#deregister(path, plugin);
        this.#plugins.delete(path);
      }
    for (const [path, inode] of sockets) {
      const known = this.#plugins.get(path);
      if (known === undefined || (known.info === undefined && known.nextAt <= clock.now()))
        await this.#register(path, { inode, failures: known?.failures ?? 0 });
    }
  }

  async #deregister(path: string, { info }: Registered): Promise<void> {
    if (info === undefined) return;
    await this.#options.handlers[info.type]?.deregister(info.name, path);
    this.#options.logger.info({ plugin: info.name, type: info.type }, 'plugin deregistered');
  }

  async #register(path: string, { inode, failures }: Pick<Registered, 'inode' | 'failures'>): Promise<void> {
    const { clock, logger, signal } = this.#options;
    using client = new GrpcClient<'Registration'>({
      path,
      proto: 'plugin-registration-v1.proto',
      package: 'pluginregistration',
      peer: 'plugin',
    });
    const options = { timeoutMs: CALL_MS, signal };
    try {
      const info = await client.call<PluginInfo>('Registration', 'GetInfo', {}, options);
      const refusal = await this.#registerWithHandler(path, {
        ...info,
        endpoint: info.endpoint === '' ? path : (this.#options.nodePaths?.locate(info.endpoint) ?? info.endpoint),
      });
      const status = { pluginRegistered: refusal === undefined, error: refusal ?? '' };
      await client.call('Registration', 'NotifyRegistrationStatus', status, options);
      if (refusal !== undefined) throw new Error(refusal);
      this.#plugins.set(path, { inode, info, failures: 0, nextAt: 0 });
      logger.info({ plugin: info.name, type: info.type }, 'plugin registered');
    } catch (error) {
      if (signal.aborted) return;
      const delayMs = backoffMs(failures, retry);
      this.#plugins.set(path, { inode, failures: failures + 1, nextAt: clock.now() + delayMs });
      logger.warn({ socket: path, err: messageOf(error) }, 'failed to register plugin, retrying');
      clock.after(delayMs, () => this.#wake());
    }
  }

  /** Passes the plugin to its handler. Returns the error message if it is refused. */
  async #registerWithHandler(path: string, plugin: PluginInfo): Promise<string | undefined> {
    const handler = this.#options.handlers[plugin.type];
    if (handler === undefined) return `no handler registered for plugin type: ${plugin.type}`;
    try {
      await handler.register(plugin, path);
      return undefined;
    } catch (error) {
      return messageOf(error);
    }
  }
}

/** Finds sockets in a directory tree, skipping hidden files. Returns their inodes by path. */
function socketsBelow(dir: string): ReadonlyMap<string, number> {
  const found = new Map<string, number>();
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (!entry.isSocket() || entry.name.startsWith('.')) continue;
    const path = join(entry.parentPath, entry.name);
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat !== undefined) found.set(path, stat.ino);
  }
  return found;
}
