import { isFakeNode, type Node, type Stored } from '@naru/api';
import { Restartable, type Environment } from '@naru/component';
import type { HollowNode, HollowNodes } from './hollow-nodes.ts';
import { hollowMachine } from './runtime/hollow/hollow-machine.ts';
import type { RunningKubelet } from './server.ts';

interface HollowKubeletsOptions {
  /** The nodes that register themselves. */
  readonly nodes: readonly HollowNode[];
  readonly environmentOf: (node: string) => Environment;
  readonly onFailure: (node: string, error: unknown) => void;
  /** Called when an adopted Node loses its kubelet. */
  readonly onRelease?: (() => void) | undefined;
}

/** A Node that a hollow kubelet has registered is not adopted, because that kubelet may run in another process. */
const isAdoptable = (node: Stored<Node>): boolean =>
  isFakeNode(node) && node.status?.nodeInfo?.machineID !== hollowMachine(node.metadata.name).machineID;

/** Keeps a kubelet for each of the given nodes, and adopts each other Node for as long as it has kwok's annotation. */
export class HollowKubelets implements AsyncDisposable {
  readonly #shared: HollowNodes;
  readonly #options: HollowKubeletsOptions;
  readonly #kubelets = new Map<string, Restartable<RunningKubelet>>();
  /** The UIDs of the adopted Nodes, by name. */
  readonly #adopted = new Map<string, string>();
  /** The starts and stops in progress. */
  readonly #pending = new Set<Promise<void>>();
  #state: 'adopting' | 'suspended' | 'disposed' = 'adopting';

  constructor(shared: HollowNodes, options: HollowKubeletsOptions) {
    this.#shared = shared;
    this.#options = options;
  }

  get byName(): ReadonlyMap<string, Restartable<RunningKubelet>> {
    return this.#kubelets;
  }

  async start(): Promise<void> {
    await Promise.all(this.#options.nodes.map(async (node) => await this.#add(node).start()));
    const sync = ({ metadata }: Stored<Node>): void => this.#sync(metadata.name);
    this.#shared.nodes.addHandlers({ added: sync, updated: sync, deleted: sync });
  }

  /** Stops following the Nodes. The kubelets keep running. */
  async suspend(): Promise<void> {
    if (this.#state === 'adopting') this.#state = 'suspended';
    await Promise.all(this.#pending);
  }

  /** Catches up with the Nodes. @param stopped those that are adopted without starting their kubelets */
  async resume(stopped: ReadonlySet<string>): Promise<void> {
    if (this.#state === 'suspended') this.#state = 'adopting';
    const names = [...this.#adopted.keys(), ...this.#shared.nodes.list().map(({ metadata }) => metadata.name)];
    for (const name of names) this.#sync(name, stopped);
    await Promise.all(this.#pending);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#state = 'disposed';
    await Promise.all(this.#pending);
    await Promise.all(this.#kubelets.values().map(async (each) => await each[Symbol.asyncDispose]()));
  }

  #add(node: HollowNode): Restartable<RunningKubelet> {
    const { environmentOf, onFailure } = this.#options;
    let next = node;
    const launch = async (): Promise<RunningKubelet> => {
      const settings = next;
      next = { ...node, initialPodCIDR: undefined, seed: undefined };
      return await this.#shared.startNode(settings, environmentOf(node.name));
    };
    const kubelet = new Restartable(launch, (error) => onFailure(node.name, error));
    this.#kubelets.set(node.name, kubelet);
    return kubelet;
  }

  #sync(name: string, stopped?: ReadonlySet<string>): void {
    const [existing, adopted] = [this.#kubelets.get(name), this.#adopted.get(name)];
    if (this.#state !== 'adopting' || (existing !== undefined && adopted === undefined)) return;
    const node = this.#shared.nodes.get('', name);
    const uid = node !== undefined && isAdoptable(node) ? node.metadata.uid : undefined;
    if (uid === adopted) return;
    if (existing !== undefined) this.#track(name, existing.stop());
    if (uid === undefined) {
      this.#kubelets.delete(name);
      this.#adopted.delete(name);
      return this.#options.onRelease?.();
    }
    this.#adopted.set(name, uid);
    const kubelet = existing ?? this.#add({ name, labels: {}, taints: [], capacity: {}, isAdopted: true });
    if (stopped?.has(name) !== true) this.#track(name, kubelet.start());
  }

  #track(name: string, change: Promise<void>): void {
    const done = change
      .catch((error: unknown) => this.#options.onFailure(name, error))
      .finally(() => this.#pending.delete(done));
    this.#pending.add(done);
  }
}
