import { eventually } from '@naru/testkit';
import { UpstreamParts } from '../upstream-parts.ts';

export type Side = 'ours' | 'upstream';

export interface Change {
  readonly method: 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** Starts with `/api` or `/apis`. */
  readonly path: string;
  /** A merge patch if the method is PATCH. */
  readonly body?: unknown;
}

/** An object as the API has it. */
export interface StoredObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata: Readonly<Record<string, unknown>> & { readonly name: string; readonly namespace?: string };
  readonly [field: string]: unknown;
}

/** The flags that both controller managers get. */
const managerFlags = [
  '--service-account-private-key-file=sa.key',
  '--root-ca-file=ca.crt',
  '--cluster-signing-cert-file=ca.crt',
  '--cluster-signing-key-file=ca.key',
  '--leader-elect=false',
  '--allocate-node-cidrs',
  '--cluster-cidr=10.244.0.0/16',
  '--controllers=*,bootstrapsigner,tokencleaner',
  '--horizontal-pod-autoscaler-sync-period=2s',
];
/** The second node takes only pods that tolerate its taint, so placement is deterministic. */
const nodes = [
  { name: 'node-1', address: '127.0.0.1', taints: '' },
  { name: 'node-2', address: '127.0.0.2', taints: 'reserved=yes:NoSchedule' },
] as const;

/** Our API server and hollow nodes, with the controllers and the scheduler of one side. */
export class ControlPlane implements AsyncDisposable {
  readonly parts: UpstreamParts;

  private constructor(parts: UpstreamParts) {
    this.parts = parts;
  }

  static async start(side: Side): Promise<ControlPlane> {
    const parts = await UpstreamParts.prepare();
    try {
      await parts.startApiserver('ours');
      const health = side === 'ours' ? '--healthz-bind-address=127.0.0.1:0' : '--secure-port=0';
      const flags = [`--kubeconfig=${parts.kubeconfig}`, '--leader-elect=false', health];
      parts.start('kube-controller-manager', side, [...flags, ...managerFlags]);
      // Ours knows no ResourceClaims, and has nothing to say of them.
      const gates = side === 'ours' ? [] : ['--feature-gates=DynamicResourceAllocation=false'];
      parts.start('kube-scheduler', side, [...flags, ...gates]);
      for (const { name, address, taints } of nodes)
        parts.startHollowNode(name, address, `--register-with-taints=${taints}`);
      const plane = new ControlPlane(parts);
      await plane.#working();
      return plane;
    } catch (error) {
      await parts[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** @throws Error with the server's answer when it refuses */
  async change({ method, path, body }: Change): Promise<void> {
    const { status, text } = await eventually(async () => {
      const answer = await this.parts.ask(method, path, body);
      // A pod is refused until the controller has created its namespace's ServiceAccount.
      return !answer.text.includes('error looking up service account') && answer;
    });
    if (status >= 300) throw new Error(`${method} ${path}: ${text}`);
  }

  /** Resolves when the controllers and the nodes are running. */
  async #working(): Promise<void> {
    await eventually(async () => {
      const accounts = await this.list('/api/v1/namespaces/default/serviceaccounts');
      const nodesThere = await this.list('/api/v1/nodes');
      return accounts.length > 0 && nodesThere.length === nodes.length;
    });
  }

  async list(path: string): Promise<readonly StoredObject[]> {
    const { status, text } = await this.parts.ask('GET', path);
    if (status !== 200) throw new Error(`${path}: ${text}`);
    const { items, kind, apiVersion } = JSON.parse(text) as {
      readonly items: readonly StoredObject[];
      readonly kind: string;
      readonly apiVersion: string;
    };
    return items.map((each) => ({ ...each, apiVersion, kind: kind.replace(/List$/u, '') }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.parts[Symbol.asyncDispose]();
  }
}
