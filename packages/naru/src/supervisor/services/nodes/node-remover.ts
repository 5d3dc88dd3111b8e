import { isDeepStrictEqual } from 'node:util';
import type { Node, Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import { pause } from '@naru/component/poll';
import { shortList } from '../../../base/terminal.ts';
import type { ControlPlane } from '../../../machine/machine.ts';
import { registeredNodes } from '../../../spec/process-spec.ts';
import { adminClient } from '../../../state/admin-client.ts';
import { readNodeRemovals, saveNodeRemovals, type NodeRemoval } from '../../../state/node-removals.ts';
import { reassignVolumes, removeNode, syncCordon } from './remove-node.ts';
import { VolumeReclaimer } from './volume-reclaimer.ts';

/** The longest time by which the removal delays a start. */
const WAIT_MS = 15_000;
const STARTING_RETRY_MS = 500;
/** The interval of `kubectl drain`. */
const RETRY_MS = 5000;
const CONCURRENT_NODES = 16;

export function describePendingRemovals(pending: readonly NodeRemoval[]): readonly string[] {
  if (pending.length === 0) return [];
  const names = shortList(pending.map(({ name }) => name));
  const failure = pending.find((each) => each.failure !== undefined)?.failure;
  if (failure === undefined) return [`still removing ${names}`];
  return [
    `warning: cannot remove ${names} yet: ${failure}`,
    '  naru keeps trying. To skip the drain: kubectl delete node NAME',
  ];
}

/**
 * Works through node-removals.json. It begins before the cluster is ready, so that no pod is scheduled to a dropped node, and because new
 * nodes may need the dropped ones' pod CIDRs.
 */
export class NodeRemover implements AsyncDisposable {
  readonly #controlPlane: ControlPlane;
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;
  readonly #pending = new Map<string, NodeRemoval>();
  /** The removed nodes that are not reported yet. */
  readonly #removed: string[] = [];
  /** The other lines that wait for `report`. */
  readonly #notes: string[] = [];
  readonly #volumes: VolumeReclaimer;
  #print: ((line: string) => void) | undefined;

  constructor(controlPlane: ControlPlane, signal: AbortSignal) {
    signal.addEventListener('abort', () => this.#stop.abort(), { once: true });
    this.#controlPlane = controlPlane;
    this.#volumes = new VolumeReclaimer(controlPlane, (line) =>
      this.#print ? this.#print(line) : void this.#notes.push(line),
    );
    this.#done = this.#run();
  }

  /** Waits a limited time, and prints the outcome. Later removals are printed as they happen. */
  async report(print: (line: string) => void): Promise<void> {
    await Promise.race([Promise.all([this.#done, this.#volumes.start(this.#stop.signal)]), this.#pause(WAIT_MS)]);
    this.#print = print;
    this.#printRemoved();
    for (const line of [...this.#notes, ...describePendingRemovals([...this.#pending.values()])]) print(line);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#done;
    await this.#volumes[Symbol.asyncDispose]();
  }

  async #pause(ms: number): Promise<void> {
    await pause(ms, this.#stop.signal);
  }

  #printRemoved(): void {
    if (this.#print === undefined || this.#removed.length === 0) return;
    const names = this.#removed.splice(0).toSorted(new Intl.Collator('en', { numeric: true }).compare);
    this.#print(`drained and removed ${shortList(names)}; the data of local volumes is kept`);
  }

  async #run(): Promise<void> {
    const { dataDir } = this.#controlPlane.options;
    let saved = await readNodeRemovals(dataDir);
    for (const each of saved) this.#pending.set(each.name, each);
    while (saved.length > 0 && !this.#stop.signal.aborted) {
      try {
        await this.#attempt();
        const pending = [...this.#pending.values()];
        if (!isDeepStrictEqual(pending, saved)) await saveNodeRemovals(dataDir, pending);
        saved = pending;
      } catch {
        // The API is not ready, or the disk is full. The start and `naru status` report both.
      }
      this.#printRemoved();
      if (saved.length > 0) await this.#pause(this.#print === undefined ? STARTING_RETRY_MS : RETRY_MS);
    }
  }

  async #attempt(): Promise<void> {
    const { options, server, processes } = this.#controlPlane;
    const { signal } = this.#stop;
    await using client = await adminClient(options.dataDir, server);
    await client.raw('GET', '/version', { signal });
    // A released volume is deleted as soon as its Node is gone.
    await this.#volumes.start(signal);
    const running = new Set(processes.flatMap(registeredNodes));
    // All are cordoned first, so that no pod moves from one dropped node to another.
    const cordoned = new Map<string, Stored<Node>>();
    await this.#forEachPending(async (removal) => {
      await reassignVolumes(client, removal, signal);
      const node = await syncCordon(client, removal, { isBack: running.has(removal.name), signal });
      if (node === undefined) this.#pending.delete(removal.name);
      else cordoned.set(removal.name, node);
    });
    await this.#forEachPending(async ({ name, replacement }) => {
      const node = cordoned.get(name);
      if (node === undefined) return;
      await removeNode(client, node, signal, { isLost: replacement !== undefined });
      this.#pending.delete(name);
      this.#removed.push(name);
    });
    signal.throwIfAborted();
  }

  async #forEachPending(step: (removal: NodeRemoval) => Promise<void>): Promise<void> {
    const queue = [...this.#pending.values()].values();
    const work = async (): Promise<void> => {
      for (const each of queue)
        await step(each).catch((error: unknown) =>
          this.#pending.set(each.name, { ...each, failure: messageOf(error) }),
        );
    };
    await Promise.all(Array.from({ length: CONCURRENT_NODES }, work));
  }
}
