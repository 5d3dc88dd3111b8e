import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isMirrorPod, keyOf, mirrorAnnotation, namespaceOf, pods, type Node, type Pod, type Stored } from '@naru/api';
import { unlessGone, type Client, type Informer } from '@naru/client';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { decodeYaml } from '@naru/component/configuration';
import { mirrorOf, staticPod } from '../plan/static-pod.ts';
import type { PodWorkers } from './pod-workers.ts';
import type { StatusManager } from './status-manager.ts';

/** Upstream's fileCheckFrequency. */
const PERIOD_MS = 20_000;
/** The polling interval while a replacement pod waits for its predecessor to terminate. */
const ENDING_MS = 500;

interface StaticPodsOptions {
  /** `--pod-manifest-path`: a manifest, or a directory of them; undefined for none. */
  readonly path: string | undefined;
  readonly nodeName: string;
  /** The Node from the informer's cache; undefined until it is there. */
  readonly node: () => Stored<Node> | undefined;
  readonly client: Client;
  readonly workers: Pick<PodWorkers, 'put' | 'remove' | 'has'>;
  readonly statuses: Pick<StatusManager, 'mirror'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const uidOf = ({ metadata }: Stored<Pod>): string => metadata.uid;

/** Runs static pods, whether or not the API server is reachable, and maintains their mirror pods. */
export class StaticPods {
  readonly #options: StaticPodsOptions;
  /** Pods by manifest path. */
  readonly #files = new Map<string, Stored<Pod>>();
  /** The started pods, by namespace and name. */
  readonly #running = new Map<string, Stored<Pod>>();
  #mirrors: Pick<Informer<Pod>, 'list'> | undefined;
  #syncing = false;
  #dirty = false;

  constructor(options: StaticPodsOptions) {
    this.#options = options;
  }

  /** Starts the pods in the manifests, and polls the manifests for changes. */
  start(): void {
    const { clock, signal, path } = this.#options;
    const tick = (): void => {
      if (signal.aborted) return;
      const isEnding = path !== undefined && this.#sync(path);
      this.#wake();
      clock.after(isEnding ? ENDING_MS : PERIOD_MS, tick);
    };
    tick();
  }

  /** Starts syncing mirror pods against the informer's pods. */
  follow(informer: Pick<Informer<Pod>, 'list' | 'addHandlers'>): void {
    this.#mirrors = informer;
    const changed = (pod: Stored<Pod>): void => {
      if (isMirrorPod(pod)) this.#wake();
    };
    informer.addHandlers({ added: changed, updated: changed, deleted: changed });
    this.#wake();
  }

  /** Syncs the workers with the manifests. Returns whether a replacement pod is waiting for its predecessor to terminate. */
  #sync(path: string): boolean {
    const { workers, statuses, logger } = this.#options;
    this.#read(path);
    const wanted = new Map([...this.#files.values()].map((pod) => [keyOf(pod), pod]));
    for (const pod of this.#running.values())
      if (uidOf(pod) !== wanted.get(keyOf(pod))?.metadata.uid) workers.remove(pod);
    let isEnding = false;
    for (const [key, pod] of wanted) {
      const before = this.#running.get(key);
      if (before?.metadata.uid === pod.metadata.uid) continue;
      if (before !== undefined && workers.has(uidOf(before))) {
        isEnding = true;
        continue;
      }
      logger.info({ pod: key }, 'starting static pod');
      this.#running.set(key, pod);
      statuses.mirror(uidOf(pod), undefined);
      workers.put(pod);
    }
    for (const [key, pod] of this.#running) if (!wanted.has(key) && !workers.has(uidOf(pod))) this.#running.delete(key);
    return isEnding;
  }

  /** Reads the manifests. If a file is unreadable or invalid, as during a write, its previous pod is kept. */
  #read(path: string): void {
    const { nodeName, logger } = this.#options;
    const files = filesAt(path);
    for (const file of this.#files.keys()) if (!files.includes(file)) this.#files.delete(file);
    for (const file of files) {
      try {
        const bytes = readFileSync(file);
        const hash = createHash('md5').update(`${nodeName}\0${file}\0`).update(bytes).digest('hex');
        if (this.#files.get(file)?.metadata.uid === hash) continue;
        this.#files.set(file, staticPod(decodeYaml(bytes).value, { nodeName, hash }));
      } catch (error) {
        logger.warn({ file, err: messageOf(error) }, 'failed to read static pod manifest');
      }
    }
  }

  #wake(): void {
    this.#dirty = true;
    if (this.#syncing || this.#mirrors === undefined) return;
    this.#syncing = true;
    const { logger, signal } = this.#options;
    const run = async (): Promise<void> => {
      while (this.#dirty && !signal.aborted) {
        this.#dirty = false;
        await this.#syncMirrors();
      }
    };
    run()
      // The next manifest poll retries.
      .catch((error: unknown) => {
        if (!signal.aborted) logger.warn({ err: messageOf(error) }, 'failed to sync mirror pods');
      })
      .finally(() => (this.#syncing = false));
  }

  async #syncMirrors(): Promise<void> {
    const { client, workers, statuses, signal, node: nodeOf } = this.#options;
    const mirrors = new Map((this.#mirrors?.list() ?? []).filter(isMirrorPod).map((pod) => [keyOf(pod), pod]));
    for (const [key, mirror] of mirrors) {
      const uid = mirror.metadata.annotations?.[mirrorAnnotation] ?? '';
      const isEnding = mirror.metadata.deletionTimestamp !== undefined;
      if (workers.has(uid) && !isEnding) {
        statuses.mirror(uid, mirror);
        continue;
      }
      const { name } = mirror.metadata;
      const namespace = namespaceOf(mirror);
      const body = { gracePeriodSeconds: 0, preconditions: { uid: uidOf(mirror) } };
      await unlessGone(client.delete(pods, name, { namespace, signal, body }));
      mirrors.delete(key);
    }
    const node = nodeOf();
    if (node === undefined) return;
    for (const [key, pod] of this.#running) {
      if (mirrors.has(key) || !workers.has(uidOf(pod))) continue;
      statuses.mirror(uidOf(pod), undefined);
      const mirror = mirrorOf(pod, node);
      const made = await client.create(pods, mirror, { namespace: namespaceOf(mirror), signal });
      statuses.mirror(uidOf(pod), made);
    }
  }
}

/** The manifest files at a path. Subdirectories and hidden files are skipped, as upstream. */
function filesAt(path: string): readonly string[] {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (stat?.isDirectory() !== true) return stat === undefined ? [] : [path];
  return readdirSync(path)
    .filter((name) => !name.startsWith('.'))
    .toSorted()
    .map((name) => join(path, name))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true);
}
