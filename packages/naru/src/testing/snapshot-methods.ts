import { ClusterError } from './cluster-error.ts';
import type { Cluster, Snapshot } from './cluster.ts';
import type { WorkerConnection } from './worker-connection.ts';

/** The worker keeps nothing of a snapshot. Its data stays in this thread, and is freed with the `Snapshot`. */
export function snapshotMethods(connection: WorkerConnection): Pick<Cluster, 'snapshot' | 'restore'> {
  const taken = new WeakMap<Snapshot, Uint8Array>();
  return {
    async snapshot() {
      const snapshot: Snapshot = Object.freeze({ [Symbol.toStringTag]: 'Snapshot' as const });
      taken.set(snapshot, await connection.call('snapshot'));
      return snapshot;
    },
    async restore(snapshot) {
      const data = taken.get(snapshot);
      if (data === undefined) throw new ClusterError(whyInvalid(snapshot));
      await connection.call('restore', data);
    },
  };
}

function whyInvalid(value: unknown): string {
  switch (Object.prototype.toString.call(value)) {
    case '[object Snapshot]':
      return 'the snapshot belongs to another cluster';
    case '[object Promise]':
      return 'restore() got a promise; await the result of snapshot()';
    default:
      return 'restore() takes a result of snapshot()';
  }
}
