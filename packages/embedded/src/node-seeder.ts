import { formatTime, type KubeObject, type Lease, type Node } from '@naru/api';
import type { Environment } from '@naru/component';
import { planLabels, TTL_ANNOTATION, ttlSeconds } from '@naru/controller-manager';
import { EtcdClient, type EtcdClientOptions } from '@naru/etcd-client';
import type { NodeSeed } from '@naru/kubelet';
import { runsController, type ClusterShape } from './cluster-shape.ts';
import { NODE_LEASE_PREFIX, NODE_PREFIX } from './snapshot/plan.ts';

/** Two puts each, within the store's `--max-txn-ops`. */
const NODES_PER_TXN = 64;

/** The managed fields for the keys of a map, each with `prefix`. */
const fieldsOf = (keys: readonly string[], prefix = 'f:'): object =>
  Object.fromEntries(keys.toSorted().map((key) => [prefix + key, {}]));

/** Leaves out the fields that are undefined; undefined if all are. */
function defined(fields: Readonly<Record<string, object | undefined>>): object | undefined {
  return Object.values(fields).some((each) => each !== undefined) ? fields : undefined;
}

interface SeederOptions {
  readonly shape: ClusterShape;
  readonly store: EtcdClientOptions;
  /** Resolves when the API server has seen all writes so far. */
  readonly caughtUp: () => Promise<void>;
}

/**
 * Writes the first Nodes and their Leases to the store, as they would be after their registration and the controllers' first
 * patches. That saves at least three requests per node.
 */
export class NodeSeeder {
  readonly #options: SeederOptions;
  readonly #environment: Environment;
  readonly #hasLifecycle: boolean;
  readonly #annotations: Readonly<Record<string, string>> | undefined;
  readonly #queue: { readonly node: Node; readonly lease: Lease; readonly resolve: (stored: Lease) => void }[] = [];

  constructor(options: SeederOptions, environment: Environment) {
    const { shape } = options;
    this.#options = options;
    this.#environment = environment;
    this.#hasLifecycle = runsController(shape, 'node-lifecycle-controller');
    this.#annotations = runsController(shape, 'ttl-controller')
      ? { [TTL_ANNOTATION]: String(ttlSeconds(shape.nodes, undefined)) }
      : undefined;
  }

  /** Queues a node until `flush`. */
  readonly seed: NodeSeed = async (registered, leaseOf) => {
    const node = this.#storedNode(registered);
    const { uid = '' } = node.metadata;
    const own = leaseOf(uid);
    const kubelet = {
      'f:metadata': { 'f:ownerReferences': { '.': {}, ...fieldsOf([JSON.stringify({ uid })], 'k:') } },
      'f:spec': fieldsOf(Object.keys(own.spec ?? {})),
    };
    return await new Promise((resolve) => this.#queue.push({ node, lease: this.#created(own, { kubelet }), resolve }));
  };

  /** Resolves when the API server serves the queued nodes. */
  async flush(): Promise<void> {
    await using store = new EtcdClient(this.#options.store);
    const put = (prefix: string, object: KubeObject) => ({
      requestPut: { key: Buffer.from(`${prefix}${object.metadata.name}`), value: Buffer.from(JSON.stringify(object)) },
    });
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0, NODES_PER_TXN);
      const success = batch.flatMap(({ node, lease }) => [put(NODE_PREFIX, node), put(NODE_LEASE_PREFIX, lease)]);
      const resourceVersion = String((await store.txn({ success })).header.revision);
      for (const { lease, resolve } of batch) resolve({ ...lease, metadata: { ...lease.metadata, resourceVersion } });
    }
    await this.#options.caughtUp();
  }

  #storedNode(node: Node): Node {
    const { labels = {}, annotations = {} } = node.metadata;
    const { podCIDRs, taints } = node.spec ?? {};
    const addedLabels = this.#hasLifecycle ? planLabels(node) : undefined;
    // The controller removes the not-ready taint that admission adds, and so takes over the list.
    const taintFields = taints && { 'f:taints': {} };
    const controller = defined({
      'f:metadata': defined({
        'f:annotations': this.#annotations && fieldsOf(Object.keys(this.#annotations)),
        'f:labels': addedLabels && fieldsOf(Object.keys(addedLabels)),
      }),
      'f:spec': this.#hasLifecycle ? taintFields : undefined,
    });
    const kubelet = {
      'f:metadata': {
        'f:annotations': { '.': {}, ...fieldsOf(Object.keys(annotations)) },
        'f:labels': { '.': {}, ...fieldsOf(Object.keys(labels)) },
      },
      'f:spec': defined({
        'f:podCIDR': podCIDRs && {},
        'f:podCIDRs': podCIDRs && {
          '.': {},
          ...fieldsOf(
            podCIDRs.map((each) => JSON.stringify(each)),
            'v:',
          ),
        },
        ...(!this.#hasLifecycle && taintFields),
      }),
    };
    const metadata = {
      ...node.metadata,
      labels: { ...labels, ...addedLabels },
      annotations: { ...annotations, ...this.#annotations },
    };
    const spec = {
      ...node.spec,
      ...(taints && { taints: taints.map(({ value, ...taint }) => (value ? { ...taint, value } : taint)) }),
    };
    return this.#created({ ...node, metadata, spec }, { 'kube-controller-manager': controller, kubelet });
  }

  /** Adds what the API server does to a new object. @param managers the fields of each manager */
  #created<T extends KubeObject>(object: T, managers: Readonly<Record<string, object | undefined>>): T {
    const { clock, uuid } = this.#environment;
    const { kind, apiVersion, metadata, ...fields } = object;
    const time = formatTime(clock.now());
    const managedFields = Object.entries(managers).flatMap(([manager, fieldsV1]) =>
      fieldsV1 === undefined
        ? []
        : { manager, operation: 'Update', apiVersion, time, fieldsType: 'FieldsV1', fieldsV1 },
    );
    return {
      kind,
      apiVersion,
      metadata: { ...metadata, managedFields, uid: uuid(), creationTimestamp: time },
      ...fields,
    } as unknown as T;
  }
}
