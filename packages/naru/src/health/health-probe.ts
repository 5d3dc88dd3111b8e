import { connect, type NetConnectOpts } from 'node:net';
import {
  attempt,
  findCondition,
  parseTime,
  wellKnownTaints,
  type Node as NodeObject,
  type PersistentVolume,
  type Stored,
} from '@naru/api';
import {
  clientTlsOptions,
  connects,
  messageOf,
  PID_HEADER,
  RenewedConnections,
  timeoutSignal,
  type DynamicTls,
} from '@naru/component';
import { Agent, request } from 'undici';
import type { ClusterOptions } from '../spec/options.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { storeMembersOf, watchCredentials, type ClusterEndpoints } from '../store/cluster-access.ts';
import { StoreAdmin } from '../store/store-admin.ts';
import type { StoreStatus } from '../store/store-status.ts';
import type { HeartbeatCheck } from './readiness.ts';

const HEALTH_TIMEOUT_MS = 2_000;
const PAGE_SIZE = 500;

interface Page<T> {
  readonly metadata: { readonly continue?: string };
  readonly items: readonly T[];
}

export type ApiReader = Pick<HealthProbe, 'read' | 'list'>;

interface NodeState {
  readonly name: string;
  readonly state: 'running' | 'no network plugin' | 'not ready' | 'unavailable';
  /** Why it is not ready or unavailable. */
  readonly reason?: string;
}

/** Runs health checks against a cluster's processes, using the cluster's certificates. */
export class HealthProbe implements AsyncDisposable {
  readonly store: StoreAdmin;
  readonly #endpoints: ClusterEndpoints;
  readonly #cluster: RenewedConnections<Agent>;
  readonly #store: RenewedConnections<Agent>;
  readonly #peers: RenewedConnections<Agent>;
  readonly #stop: AbortController;

  private constructor(
    endpoints: ClusterEndpoints,
    { cluster, store }: Awaited<ReturnType<typeof watchCredentials>>,
    stop: AbortController,
  ) {
    this.#endpoints = endpoints;
    const timeouts = { headersTimeout: HEALTH_TIMEOUT_MS, bodyTimeout: HEALTH_TIMEOUT_MS };
    const connections = (tls: DynamicTls, options: Agent.Options = {}): RenewedConnections<Agent> =>
      new RenewedConnections(
        tls,
        (current) => new Agent({ ...timeouts, ...options, connect: clientTlsOptions(current) }),
      );
    // Disable keep-alive, so that each request to the shared port can reach a different API server.
    this.#cluster = connections(cluster, { pipelining: 0, allowH2: false });
    this.#store = connections(store);
    this.#peers = connections(cluster);
    this.store = new StoreAdmin(storeMembersOf(endpoints), () => this.#store.current);
    this.#stop = stop;
  }

  static async open(endpoints: ClusterEndpoints): Promise<HealthProbe> {
    const stop = new AbortController();
    return new HealthProbe(endpoints, await watchCredentials(endpoints, stop.signal), stop);
  }

  async isHealthy(spec: Pick<ProcessSpec, 'role' | 'healthUrl'>, pid?: number): Promise<boolean> {
    return await passesHealthCheck(spec.healthUrl, pid, (spec.role === 'kv' ? this.#store : this.#cluster).current);
  }

  async whyUnhealthy({ role, healthUrl }: ProcessSpec): Promise<string | undefined> {
    return await healthCheckFailure(healthUrl, (role === 'kv' ? this.#store : this.#cluster).current);
  }

  /** The HTTP status of a process's health check; undefined if it does not respond. */
  async healthStatus({ role, healthUrl }: Pick<ProcessSpec, 'role' | 'healthUrl'>): Promise<number | undefined> {
    return await statusOf(healthUrl, (role === 'kv' ? this.#store : this.#cluster).current);
  }

  /** The status of each reachable store member. */
  async storeStatus(): Promise<StoreStatus[]> {
    return await this.store.statuses();
  }

  /** Gets a URL as the admin, by default over a connection that stays open. @throws Error if there is no response */
  async fetch(url: string, dispatcher = this.#peers.current): Promise<{ statusCode: number; text: string }> {
    using signal = timeoutSignal(HEALTH_TIMEOUT_MS);
    const { statusCode, body } = await request(url, { dispatcher, signal });
    return { statusCode, text: await body.text() };
  }

  async #get(path: string, group = 'api/v1'): Promise<string> {
    const { statusCode, text } = await this.fetch(`${this.#endpoints.server}/${group}/${path}`, this.#cluster.current);
    if (statusCode !== 200) throw new Error(statusMessageOf(text) ?? `status ${statusCode}`);
    return text;
  }

  /** An object of the API; undefined if it does not exist. @param path without a leading slash. @throws Error */
  async read<T>(path: string): Promise<T | undefined> {
    const { statusCode, text } = await this.fetch(`${this.#endpoints.server}/${path}`);
    if (statusCode !== 200 && statusCode !== 404) throw new Error(statusMessageOf(text) ?? `status ${statusCode}`);
    return statusCode === 200 ? (JSON.parse(text) as T) : undefined;
  }

  /** The objects of a collection, read in pages; none if its API is not installed. @throws Error */
  async *list<T>(path: string): AsyncGenerator<T> {
    const first = `${path}${path.includes('?') ? '&' : '?'}limit=${PAGE_SIZE}`;
    for (let next: string | undefined = first; next !== undefined;) {
      const page: Page<T> | undefined = await this.read(next);
      yield* page?.items ?? [];
      next = page?.metadata.continue ? `${first}&continue=${encodeURIComponent(page.metadata.continue)}` : undefined;
    }
  }

  async #succeeds(path: string): Promise<boolean> {
    return (await this.#get(path).catch(() => undefined)) !== undefined;
  }

  async #nodes(): Promise<readonly Stored<NodeObject>[]> {
    return await this.listNodes().catch(() => []);
  }

  /** Whether the default ServiceAccount exists. Admission rejects pods until a controller has created it. */
  async admitsPods(): Promise<boolean> {
    return await this.#succeeds('namespaces/default/serviceaccounts/default');
  }

  /** The names of the nodes that have started; empty until the cluster admits pods. */
  async readyNodes(isCurrent?: HeartbeatCheck): Promise<string[]> {
    const started = (await this.#nodes()).filter((each) => hasStarted(each, this.#endpoints.options?.cni));
    const current = started.filter((each) => hasHeartbeat(each, isCurrent));
    // A store with an alarm takes no heartbeat, and the cluster must start so that the user can clear it.
    const hasAlarm =
      current.length < started.length && (await this.storeStatus()).some(({ alarms }) => alarms.length > 0);
    return (await this.admitsPods()) ? (hasAlarm ? started : current).map(({ metadata }) => metadata.name) : [];
  }

  /** @throws Error if the API server does not answer */
  async listNodes(): Promise<readonly Stored<NodeObject>[]> {
    return (JSON.parse(await this.#get('nodes')) as { readonly items: readonly Stored<NodeObject>[] }).items;
  }

  async hasNetworkPolicies(): Promise<boolean> {
    const list = await this.#get('networkpolicies?limit=1', 'apis/networking.k8s.io/v1');
    return (JSON.parse(list) as { readonly items: readonly unknown[] }).items.length > 0;
  }

  async listVolumes(): Promise<readonly PersistentVolume[]> {
    return (JSON.parse(await this.#get('persistentvolumes')) as { readonly items: readonly PersistentVolume[] }).items;
  }

  /** Why the API server cannot reach a node's kubelet; undefined if it can. */
  async whyUnreachable(node: NodeObject): Promise<string | undefined> {
    const failure = await this.#get(`nodes/${node.metadata.name}/proxy/healthz`).then(() => undefined, messageOf);
    return failure && `cannot reach its kubelet at ${internalIpOf(node)}: ${failure}`;
  }

  /** A Ready condition may date from before the cluster was stopped, so each kubelet must also answer through the API server. */
  async nodeStates(): Promise<readonly NodeState[]> {
    const nodes = await this.#nodes();
    const addresses = nodes.map(internalIpOf);
    return await Promise.all(
      nodes.map(async (node, i): Promise<NodeState> => {
        const { name } = node.metadata;
        // After a restart, a node's last address may belong to another node.
        const isUnique = addresses.filter((each) => each === addresses[i]).length === 1;
        if (!isUnique) return { name, state: 'unavailable', reason: 'another node has its address' };
        const failure = await this.whyUnreachable(node);
        if (failure !== undefined) return { name, state: 'unavailable', reason: failure };
        if (awaitsNetworkPlugin(node, this.#endpoints.options?.cni)) return { name, state: 'no network plugin' };
        const reason = whyNotReady(node);
        return reason === undefined ? { name, state: 'running' } : { name, state: 'not ready', reason };
      }),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await Promise.all([this.#cluster, this.#store, this.#peers].map(async (each) => await each[Symbol.asyncDispose]()));
  }
}

/** Whether the health check at `healthUrl` passes; see `ProcessSpec.healthUrl`. With a `pid`, that process must be the one to answer. */
export async function passesHealthCheck(healthUrl: string, pid?: number, dispatcher?: Agent): Promise<boolean> {
  if (healthUrl.startsWith('unix:')) return await acceptsConnections({ path: healthUrl.slice('unix:'.length) });
  // Try a TCP connection first: it usually fails during startup, and is much cheaper than an HTTP request.
  return (await isListening(healthUrl)) && (await statusOf(healthUrl, dispatcher, pid)) === 200;
}

/** Why the health check at `healthUrl` fails, with the names of the failed checks; undefined if it passes. */
export async function healthCheckFailure(healthUrl: string, dispatcher?: Agent): Promise<string | undefined> {
  if (healthUrl.startsWith('unix:')) return (await passesHealthCheck(healthUrl)) ? undefined : 'not listening';
  try {
    using signal = timeoutSignal(HEALTH_TIMEOUT_MS);
    const { statusCode, body } = await request(healthUrl, { signal, ...(dispatcher && { dispatcher }) });
    const text = await body.text();
    const failed = Array.from(
      text.matchAll(/^\[-\](\S+)|"reason":"([^"]+)"/gmu),
      ([, check, reason]) => check ?? reason,
    );
    return statusCode === 200 ? undefined : `health check failed: ${failed.join(', ') || `status ${statusCode}`}`;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') return 'not listening';
    return (error as Error).name.includes('Timeout') ? 'not responding' : messageOf(error);
  }
}

export async function isListening(url: string): Promise<boolean> {
  const { hostname, port } = new URL(url);
  return await acceptsConnections({ host: hostname, port: Number(port) });
}

/** Undefined without a response, or with one from another process than `pid`. */
async function statusOf(url: string, dispatcher: Agent | undefined, pid?: number): Promise<number | undefined> {
  try {
    using signal = timeoutSignal(HEALTH_TIMEOUT_MS);
    const headers = pid === undefined ? {} : { [PID_HEADER]: String(pid) };
    // A connection that stayed open would lead every check to the same process.
    const response = await request(url, {
      signal,
      headers,
      reset: pid !== undefined,
      ...(dispatcher && { dispatcher }),
    });
    await response.body.dump();
    return response.headers[PID_HEADER] === headers[PID_HEADER] ? response.statusCode : undefined;
  } catch {
    return undefined;
  }
}

export async function acceptsConnections(address: NetConnectOpts): Promise<boolean> {
  using signal = timeoutSignal(HEALTH_TIMEOUT_MS);
  return await connects(connect(address), { signal });
}

const notReadyTaints: readonly string[] = [wellKnownTaints.notReady, wellKnownTaints.unreachable];

const internalIpOf = ({ status }: NodeObject): string | undefined =>
  status?.addresses?.find(({ type }) => type === 'InternalIP')?.address;

const isReady = ({ status }: NodeObject): boolean =>
  status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;

function whyNotReady(node: NodeObject): string | undefined {
  if (!isReady(node)) return findCondition(node.status?.conditions, 'Ready')?.message ?? 'it is not Ready';
  const taint = node.spec?.taints?.find(({ key }) => notReadyTaints.includes(key));
  return taint && `it still has the taint ${taint.key}`;
}

function statusMessageOf(body: string): string | undefined {
  return attempt(() => (JSON.parse(body) as { readonly message?: string }).message);
}

const awaitsNetworkPlugin = ({ status }: NodeObject, cni: ClusterOptions['cni']): boolean =>
  cni === 'none' && findCondition(status?.conditions, 'Ready')?.message?.includes('NetworkReady=false') === true;

/** Whether a node is Ready, or lacks only the network plugin that the user has chosen to install. */
export const hasStarted = (node: NodeObject, cni: ClusterOptions['cni']): boolean =>
  isReady(node) || awaitsNetworkPlugin(node, cni);

export const hasHeartbeat = ({ status }: NodeObject, isCurrent: HeartbeatCheck | undefined): boolean =>
  isCurrent?.(parseTime(findCondition(status?.conditions, 'Ready')?.lastHeartbeatTime)) ?? true;
