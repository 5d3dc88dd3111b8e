import { mkdirSync, readdirSync, statSync, watch } from 'node:fs';
import { join } from 'node:path';
import { backoffMs, messageOf, type Cancel, type Clock, type Logger } from '@naru/component';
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

interface Socket {
  /** Identifies the file that is at the path now; undefined if it is gone. */
  id: string | undefined;
  /** The plugin that a handler has accepted. */
  registered?: PluginInfo | undefined;
  running?: Promise<void> | undefined;
  failures: number;
  cancelRetry?: Cancel | undefined;
}

const RESCAN_MS = 10_000;
const CALL_MS = 10_000;
/** Upstream's delays between attempts. */
const retry = { baseMs: 500, maxMs: 122_000, jitter: 0 };

/**
 * Watches the plugin registry directory for sockets, and registers each plugin with GetInfo and NotifyRegistrationStatus. Each
 * socket is handled on its own, so a plugin that hangs delays no other.
 */
export class PluginWatcher {
  readonly #options: PluginWatcherOptions;
  readonly #sockets = new Map<string, Socket>();

  constructor(options: PluginWatcherOptions) {
    this.#options = options;
  }

  /** Resolves when the plugins that are already there have been registered or refused. Never rejects. */
  start(): Promise<void> {
    const { dir, signal, clock } = this.#options;
    mkdirSync(dir, { recursive: true, mode: 0o750 });
    watch(dir, { signal, persistent: false }, () => void this.scanOnce());
    const rescan = async (): Promise<void> => {
      if (signal.aborted) return;
      clock.after(RESCAN_MS, () => void rescan());
      await this.scanOnce();
    };
    return rescan();
  }

  /** Registers the plugins that are there now, without watching for others. Never rejects. */
  async scanOnce(): Promise<void> {
    const { dir, logger } = this.#options;
    try {
      const found = socketsBelow(dir);
      for (const path of new Set([...this.#sockets.keys(), ...found.keys()])) {
        const socket = this.#sockets.get(path) ?? { id: undefined, failures: 0 };
        if (socket.id === found.get(path)) continue;
        this.#sockets.set(path, Object.assign(socket, { id: found.get(path), failures: 0 }));
        this.#sync(path, socket);
      }
    } catch (error) {
      logger.warn({ err: messageOf(error) }, 'failed to scan the plugin directory');
    }
    await Promise.all([...this.#sockets.values()].flatMap(({ running }) => running ?? []));
  }

  /** Starts an attempt unless one is running. It is repeated at once if the file changes meanwhile, and with backoff if it fails. */
  #sync(path: string, socket: Socket): void {
    const { clock, logger, signal } = this.#options;
    if (socket.running !== undefined || signal.aborted) return;
    socket.cancelRetry?.();
    const { id } = socket;
    const attempt = async (): Promise<void> => {
      await this.#deregister(path, socket);
      if (id !== undefined) await this.#register(path, socket);
      else if (socket.id === undefined) this.#sockets.delete(path);
    };
    socket.running = attempt()
      .catch((error: unknown) => {
        if (signal.aborted) return;
        logger.warn({ socket: path, err: messageOf(error) }, 'failed to update plugin registration, retrying');
        socket.cancelRetry = clock.after(backoffMs(socket.failures++, retry), () => this.#sync(path, socket));
      })
      .finally(() => {
        socket.running = undefined;
        if (socket.id !== id) this.#sync(path, socket);
      });
  }

  async #deregister(path: string, socket: Socket): Promise<void> {
    if (socket.registered === undefined) return;
    const { name, type } = socket.registered;
    await this.#options.handlers[type]?.deregister(name, path);
    socket.registered = undefined;
    this.#options.logger.info({ plugin: name, type }, 'plugin deregistered');
  }

  async #register(path: string, socket: Socket): Promise<void> {
    const { logger, signal } = this.#options;
    using client = new GrpcClient<'Registration'>({
      path,
      proto: 'plugin-registration-v1.proto',
      package: 'pluginregistration',
      peer: 'plugin',
    });
    const options = { timeoutMs: CALL_MS, signal };
    const info = await client.call<PluginInfo>('Registration', 'GetInfo', {}, options);
    const refusal = await this.#registerWithHandler(path, {
      ...info,
      endpoint: info.endpoint === '' ? path : (this.#options.nodePaths?.locate(info.endpoint) ?? info.endpoint),
    });
    const status = { pluginRegistered: refusal === undefined, error: refusal ?? '' };
    if (refusal === undefined) socket.registered = info;
    try {
      await client.call('Registration', 'NotifyRegistrationStatus', status, options);
    } catch (error) {
      if (!signal.aborted) await this.#deregister(path, socket);
      // node-driver-registrar exits without an answer when it is refused.
      if (refusal === undefined) throw error;
    }
    if (refusal !== undefined) throw new Error(refusal);
    logger.info({ plugin: info.name, type: info.type }, 'plugin registered');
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

/** Finds sockets in a directory tree, skipping hidden files. Returns an id of each file, by path. */
function socketsBelow(dir: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (!entry.isSocket() || entry.name.startsWith('.')) continue;
    const path = join(entry.parentPath, entry.name);
    const stat = statSync(path, { throwIfNoEntry: false, bigint: true });
    // A new socket often gets the inode of the one that it replaces. Its mtime is the time of its creation.
    if (stat !== undefined) found.set(path, `${stat.ino}:${stat.mtimeNs}`);
  }
  return found;
}
