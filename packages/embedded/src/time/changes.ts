import type { Node } from '@naru/api';
import { toStoredJson } from '@naru/apiserver';
import type { Version } from '@naru/kv-raft';
import { isClusterState, KEY_PREFIX, NODE_LEASE_PREFIX, NODE_PREFIX } from '../snapshot/plan.ts';
import type { Timer } from './timeline.ts';

/**
 * The longest time between two steps in the handling of a failed node. The grace periods are at most a minute, and the slowest
 * eviction rate is one node per 100 seconds. Each step changes a Node, which starts this time again.
 */
const NODE_FAILURE_STEP_MS_MAX = 120_000;

const nameUnder = (prefix: string, key: string): string | undefined =>
  key.startsWith(prefix) ? key.slice(prefix.length) : undefined;

/** A stored Node without the fields that a kubelet's heartbeat writes. */
function withoutHeartbeat(value: string): string {
  const node = JSON.parse(toStoredJson(Buffer.from(value, 'latin1')).toString()) as Node;
  const conditions = node.status?.conditions?.map((each) => ({ ...each, lastHeartbeatTime: undefined }));
  return JSON.stringify([{ ...node.metadata, managedFields: undefined }, node.spec, { ...node.status, conditions }]);
}

/**
 * Follows the store, and decides which runs of periodic timers a jump must not skip. Periodic work depends on the stored objects,
 * so it has nothing left to do once it has run after their latest change.
 */
export class Changes {
  readonly #now: () => number;
  /** The stored Nodes, by name. */
  readonly #nodes = new Map<string, string>();
  #hasKubelet: (name: string) => boolean = () => true;
  /** Undefined for a change that `mayHaveWork` has not dated yet. */
  #latestMs: number | undefined;
  #nodeFailureMs = -Infinity;

  /** @param now cluster time */
  constructor(now: () => number) {
    this.#now = now;
  }

  /** Call it once the cluster's kubelets run. */
  start(hasKubelet: (name: string) => boolean): void {
    this.#hasKubelet = hasKubelet;
  }

  /** Call it for each write to the store. */
  observe(write: Version): void {
    const node = nameUnder(NODE_PREFIX, write.key) ?? nameUnder(NODE_LEASE_PREFIX, write.key);
    if (node !== undefined && (write.version === 0 || !this.#hasKubelet(node))) this.nodeChanged();
    if (this.#isChange(write)) this.#latestMs = undefined;
  }

  /**
   * Reports that a node has failed or recovered, or that one without a kubelet has changed. A missed heartbeat is no write and has
   * no timer: only the node monitor's polling finds it. Once a failed node is tainted, exact timers take over, so a node that stays
   * down costs nothing.
   */
  nodeChanged(): void {
    this.#nodeFailureMs = this.#now();
  }

  /** Whether a periodic timer is known to have work, or is part of the handling of a failed node. */
  hasWork({ atMs, hasWork }: Timer): boolean {
    return atMs <= this.#nodeFailureMs + NODE_FAILURE_STEP_MS_MAX || hasWork?.() === true;
  }

  /** Whether a periodic timer has yet to act on the latest change. Call it while the cluster is idle. */
  mayHaveWork({ atMs, delayMs, lagMs }: Timer): boolean {
    // A change is dated only now. While time flowed, a run just after the write may have read a stale cache.
    this.#latestMs ??= this.#now();
    return atMs <= this.#latestMs + delayMs + (lagMs?.() ?? 0);
  }

  /** Heartbeats and Events are not changes: periodic work writes them for ever, and none of it acts on them. */
  #isChange({ key, value, version }: Version): boolean {
    if (!isClusterState(key) || key.startsWith(`${KEY_PREFIX}events/`)) return false;
    if (key.startsWith(`${KEY_PREFIX}leases/`)) return version <= 1;
    const name = nameUnder(NODE_PREFIX, key);
    if (name === undefined) return true;
    const before = this.#nodes.get(name);
    if (version === 0) this.#nodes.delete(name);
    else this.#nodes.set(name, value);
    // With an undated change pending, the comparison would not matter.
    if (version === 0 || before === undefined || this.#latestMs === undefined) return true;
    return withoutHeartbeat(value) !== withoutHeartbeat(before);
  }
}
