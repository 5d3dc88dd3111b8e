import {
  csiNodes,
  equalJson,
  isConflict,
  nodes,
  semanticDeepEqual,
  type CSINode,
  type Node,
  type Stored,
} from '@naru/api';
import { Controller, unlessGone, type Client } from '@naru/client';
import { concurrencyLimit, type Clock, type Logger } from '@naru/component';
import type { CsiNodeInfo } from './csi-driver.ts';

const NODE_ID_ANNOTATION = 'csi.volume.kubernetes.io/nodeid';
const COUNT_MAX = 2 ** 31 - 1;
const ATTEMPTS = 5;

type Driver = CSINode['spec']['drivers'][number];

interface CsiNodeRecordOptions {
  readonly client: Client;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Records this node's CSI drivers in the API: the CSINode object, and the Node's node-id annotation and topology labels. All of
 * them are lost with the Node, so the drivers are recorded again for each new Node. Upstream does that only at its next start.
 */
export class CsiNodeRecord {
  readonly #client: Client;
  readonly #nodeName: string;
  readonly #installed = new Map<string, CsiNodeInfo>();
  /** Creates the CSINode, and records the driver that a key names again. The empty key names none. */
  readonly #reinstaller: Controller;
  /** Serializes writes, so that recording a driver again cannot undo its removal. */
  readonly #inTurn = concurrencyLimit(1);
  #nodeUid: string | undefined;

  constructor({ client, nodeName, clock, logger }: CsiNodeRecordOptions) {
    this.#client = client;
    this.#nodeName = nodeName;
    const reconcile = async (name: string): Promise<void> =>
      await this.#inTurn(async () => {
        const info = this.#installed.get(name);
        if (info !== undefined) await this.#record(name, info);
        else await this.#updateDrivers(await client.get(nodes, nodeName), (drivers) => [...drivers]);
      });
    this.#reinstaller = new Controller({ name: 'csi_node', clock, logger, reconcile });
  }

  start(signal: AbortSignal): void {
    this.#reinstaller.start(signal);
  }

  /** Gives a new Node its CSINode, even if it has no driver, and records the drivers again. */
  observeNode({ metadata: { uid } }: Stored<Node>): void {
    if (uid === this.#nodeUid) return;
    this.#nodeUid = uid;
    // An install in progress may have written to the previous Node.
    void this.#inTurn(async () => {
      for (const name of ['', ...this.#installed.keys()]) this.#reinstaller.queue.add(name);
    });
  }

  /** Records a registered driver. @throws Error if its topology conflicts with an existing Node label */
  async install(name: string, info: CsiNodeInfo): Promise<void> {
    await this.#inTurn(async () => {
      await this.#record(name, info);
      this.#installed.set(name, info);
    });
  }

  async uninstall(name: string): Promise<void> {
    await this.#inTurn(async () => {
      this.#installed.delete(name);
      const node = await this.#updateNode(({ metadata }) => withNodeId(metadata, name, undefined));
      await this.#updateDrivers(node, (drivers) => drivers.filter((each) => each.name !== name));
    });
  }

  async #record(name: string, info: CsiNodeInfo): Promise<void> {
    const segments = info.accessibleTopology?.segments ?? {};
    const node = await this.#updateNode((current) => {
      for (const [key, value] of Object.entries(segments)) {
        const present = current.metadata.labels?.[key];
        if (present !== undefined && present !== value)
          throw new Error(
            `detected topology value collision: driver reported "${key}":"${value}" but existing label is "${key}":"${present}"`,
          );
      }
      return withNodeId(
        { ...current.metadata, labels: { ...current.metadata.labels, ...segments } },
        name,
        info.nodeId,
      );
    });
    const count = Math.min(info.maxVolumesPerNode, COUNT_MAX);
    const driver: Driver = {
      name,
      nodeID: info.nodeId,
      topologyKeys: Object.keys(segments).toSorted(),
      ...(count > 0 ? { allocatable: { count } } : {}),
    };
    // The API refuses changes to an entry's node ID or topology keys, so an outdated entry is removed first.
    const isOutdated = (each: Driver): boolean =>
      each.name === name &&
      (each.nodeID !== driver.nodeID || !semanticDeepEqual(each.topologyKeys, driver.topologyKeys));
    await this.#updateDrivers(node, (drivers) => drivers.filter((each) => !isOutdated(each)));
    await this.#updateDrivers(node, (drivers) => [...drivers.filter((each) => each.name !== name), driver]);
  }

  async #updateNode(change: (node: Stored<Node>) => Node['metadata']): Promise<Stored<Node>> {
    return await retryOnConflict(async () => {
      const node = await this.#client.get(nodes, this.#nodeName);
      const metadata = change(node);
      return equalJson(metadata, node.metadata) ? node : await this.#client.update(nodes, { ...node, metadata });
    });
  }

  async #updateDrivers(node: Stored<Node>, change: (drivers: readonly Driver[]) => Driver[]): Promise<void> {
    const name = this.#nodeName;
    await retryOnConflict(async () => {
      const present = await unlessGone(this.#client.get(csiNodes, name));
      // The CSINode of a previous Node is taken over, or the garbage collector would delete it. Its entries are outdated.
      const { uid } = node.metadata;
      const isOwned = present?.metadata.ownerReferences?.some((owner) => owner.uid === uid) === true;
      const drivers = change(isOwned ? (present.spec.drivers ?? []) : []);
      const ownerReferences = [{ apiVersion: 'v1', kind: 'Node', name, uid }];
      if (present === undefined) {
        const metadata = { name, ownerReferences };
        await this.#client.create(csiNodes, {
          apiVersion: 'storage.k8s.io/v1',
          kind: 'CSINode',
          metadata,
          spec: { drivers },
        });
      } else if (!isOwned) {
        const metadata = { ...present.metadata, ownerReferences };
        await this.#client.update(csiNodes, { ...present, metadata, spec: { drivers } });
      } else if (!equalJson(drivers, present.spec.drivers ?? []))
        await this.#client.update(csiNodes, { ...present, spec: { drivers } });
    });
  }
}

function withNodeId(metadata: Node['metadata'], driver: string, id: string | undefined): Node['metadata'] {
  const { [NODE_ID_ANNOTATION]: text = '{}', ...annotations } = metadata.annotations ?? {};
  const { [driver]: _id, ...others } = JSON.parse(text) as Record<string, string>;
  const ids = id === undefined ? others : { ...others, [driver]: id };
  if (Object.keys(ids).length > 0) annotations[NODE_ID_ANNOTATION] = JSON.stringify(ids);
  return { ...metadata, annotations };
}

/** Retries a read-modify-write on a conflict, since other clients update the same objects. */
async function retryOnConflict<T>(write: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++)
    try {
      return await write();
    } catch (error) {
      if (!isConflict(error) || attempt === ATTEMPTS) throw error;
    }
}
