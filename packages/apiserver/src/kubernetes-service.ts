/**
 * Maintains the `kubernetes` Service in `default`, whose Endpoints and EndpointSlice list the live API servers. Each server holds
 * a leased key under `/registry/masterleases/`, so a dead server is removed when its lease expires. A server on the same
 * machine revokes that lease at once.
 */
import {
  cloneJson,
  endpoints,
  endpointSlices,
  equalJson,
  familyOf,
  isAlreadyExists,
  isConflict,
  isNotFound,
  services,
  wellKnownLabels,
  type Resource,
  type UnstructuredObject,
} from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { isEtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';
import type { ResourceStack } from './registry/resource-stack.ts';
import { loopbackContext } from './request/request-context.ts';
import { LocalPeers } from './server/local-peers.ts';
import { prefixEnd } from './storage/keys.ts';

/** Interval at which a server renews its lease and reconciles the endpoints. */
const RECONCILE_INTERVAL_MS = 10_000;
/** The pause after a failure. A whole interval would let the lease of a live server expire. */
const RETRY_INTERVAL_MS = 2000;
/** A server that does not renew its lease for this long is considered dead. */
const LEASE_TTL_SECONDS = 15;
const SERVICE = 'kubernetes';
const NAMESPACE = 'default';

interface KubernetesServiceOptions {
  readonly stack: ResourceStack;
  readonly client: EtcdClient;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly etcdPrefix: string;
  /** Distinguishes servers that share an address and a port through SO_REUSEPORT. */
  readonly id: string;
  /** This server's address and port. */
  readonly address: string;
  readonly port: () => number;
  readonly clusterIp: string;
  /** Whether other servers can run on this machine's port. */
  readonly sharesPort: boolean;
}

export class KubernetesService {
  readonly #options: KubernetesServiceOptions;
  readonly #prefix: string;
  #lease: bigint | undefined;
  #peers: LocalPeers | undefined;

  constructor(options: KubernetesServiceOptions) {
    this.#options = options;
    this.#prefix = `${options.etcdPrefix}/masterleases/`;
  }

  /** Reconciles until the signal aborts, then removes this server from the endpoints. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, sharesPort } = this.#options;
    let pause = new AbortController();
    const wake = (): void => pause.abort();
    signal.addEventListener('abort', wake);
    if (sharesPort) this.#peers = new LocalPeers(this.#options.id, wake, signal);
    while (!signal.aborted) {
      let pauseMs = RECONCILE_INTERVAL_MS;
      const havePeersChanged = pause.signal.aborted;
      pause = new AbortController();
      try {
        // The cache may still lack the endpoints that were just written.
        if (havePeersChanged) await this.#untilCurrent();
        await this.reconcile();
      } catch (error) {
        pauseMs = RETRY_INTERVAL_MS;
        logger.warn({ err: error }, 'failed to reconcile the kubernetes Service');
      }
      await clock.sleep(pauseMs, { signal: pause.signal }).catch(() => undefined);
    }
    try {
      await this.#leave();
    } catch (error) {
      logger.warn({ err: error }, 'failed to remove this server from the endpoints of the kubernetes Service');
    }
  }

  async reconcile(): Promise<void> {
    await this.#keepAlive();
    await this.#ensureService();
    await this.#writeEndpoints(await this.#liveServers());
  }

  get #ownKey(): string {
    return `${this.#prefix}${this.#options.address}/${this.#options.id}`;
  }

  async #keepAlive(): Promise<void> {
    const { client } = this.#options;
    if (this.#lease !== undefined && (await client.leaseKeepAlive(this.#lease)).ttl > 0) return;
    const { id } = await client.leaseGrant({ ttl: LEASE_TTL_SECONDS });
    const { address, port } = this.#options;
    const value = Buffer.from(JSON.stringify({ address, port: port() }));
    await client.put({ key: Buffer.from(this.#ownKey), value, lease: id });
    this.#lease = id;
  }

  async #leave(): Promise<void> {
    if (this.#lease === undefined) return;
    await this.#revoke(this.#lease);
    this.#lease = undefined;
    await this.#writeEndpoints(await this.#liveServers());
  }

  async #revoke(lease: bigint): Promise<void> {
    // The lease may have expired, after a pause of this process or a jump in virtual time.
    await this.#options.client.leaseRevoke(lease).catch((error: unknown) => {
      if (!isEtcdError(error, 'leaseNotFound')) throw error;
    });
  }

  async #untilCurrent(): Promise<void> {
    const { feed, store } = this.#options.stack;
    await feed.waitFor(await store.currentRevision());
  }

  async #liveServers(): Promise<{ readonly address: string; readonly port: number }[]> {
    const range = { key: Buffer.from(this.#prefix), rangeEnd: Buffer.from(prefixEnd(this.#prefix)) };
    const { kvs } = await this.#options.client.range(range);
    // Skip upstream kube-apiserver's lease keys, which have no ID after the address and hold an Endpoints object without a port.
    const servers = kvs.flatMap(({ key, value, lease }) => {
      const [, id] = key.toString().slice(this.#prefix.length).split('/');
      return id === undefined ? [] : [{ id, value, lease }];
    });
    const stopped = this.#peers?.watch(servers.map(({ id }) => id).filter((id) => id !== this.#options.id)) ?? [];
    for (const { id, lease } of servers) if (stopped.includes(id)) await this.#revoke(lease);
    return servers
      .filter(({ id }) => !stopped.includes(id))
      .map(({ value }) => JSON.parse(value.toString()) as { readonly address: string; readonly port: number });
  }

  async #ensureService(): Promise<void> {
    const { clusterIp, port } = this.#options;
    await this.#write(services, SERVICE, () => ({
      kind: 'Service',
      apiVersion: 'v1',
      metadata: {
        name: SERVICE,
        namespace: NAMESPACE,
        labels: { component: 'apiserver', provider: 'kubernetes' },
      },
      spec: {
        type: 'ClusterIP',
        clusterIP: clusterIp,
        clusterIPs: [clusterIp],
        ports: [{ name: 'https', protocol: 'TCP', port: 443, targetPort: port() }],
        sessionAffinity: 'None',
      },
    }));
  }

  async #writeEndpoints(servers: readonly { readonly address: string; readonly port: number }[]): Promise<void> {
    const addresses = [...new Set(servers.map((each) => each.address))].sort();
    const port = servers[0]?.port ?? this.#options.port();
    const subsets = [
      {
        addresses: addresses.map((ip) => ({ ip })),
        ports: [{ name: 'https', port, protocol: 'TCP' }],
      },
    ];
    await this.#write(
      endpoints,
      SERVICE,
      () => ({
        kind: 'Endpoints',
        apiVersion: 'v1',
        metadata: {
          name: SERVICE,
          namespace: NAMESPACE,
          labels: { [wellKnownLabels.skipMirror]: 'true' },
        },
        subsets: addresses.length === 0 ? [] : subsets,
      }),
      ['subsets'],
    );
    await this.#write(
      endpointSlices,
      SERVICE,
      () => ({
        kind: 'EndpointSlice',
        apiVersion: 'discovery.k8s.io/v1',
        metadata: { name: SERVICE, namespace: NAMESPACE, labels: { [wellKnownLabels.serviceName]: SERVICE } },
        addressType: familyOf(this.#options.address),
        endpoints: addresses.map((address) => ({ addresses: [address], conditions: { ready: true } })),
        ports: [{ name: 'https', port, protocol: 'TCP' }],
      }),
      ['endpoints', 'ports'],
    );
  }

  /** Creates the object or updates the given fields. Other API servers may do the same concurrently. */
  async #write(
    resource: Resource,
    name: string,
    make: () => UnstructuredObject,
    fields: readonly string[] = [],
  ): Promise<void> {
    const { stack, clock } = this.#options;
    const registry = stack.registryOf(resource);
    if (registry === undefined) return;
    const context = loopbackContext(NAMESPACE, clock.now());
    const wanted = make();
    try {
      const cached = registry.cache.get(registry.keyOf(NAMESPACE, name));
      if (cached === undefined) {
        await registry.create(wanted, context).catch(async (error: unknown) => {
          // Another server may have won the race and allocated the ClusterIP. Let the cache catch up, then look for its object.
          await this.#untilCurrent();
          if (registry.cache.get(registry.keyOf(NAMESPACE, name)) === undefined) throw error;
        });
        return;
      }
      const current = registry.cache.parsed(cached);
      if (fields.every((field) => equalJson(current[field], wanted[field]))) return;
      await registry.update(name, '', (old) => withFields(old, wanted, fields), context);
    } catch (error) {
      if (!isAlreadyExists(error) && !isConflict(error) && !isNotFound(error)) throw error;
    }
  }
}

function withFields(
  old: UnstructuredObject,
  wanted: UnstructuredObject,
  fields: readonly string[],
): UnstructuredObject {
  return Object.assign(cloneJson(old), Object.fromEntries(fields.map((field) => [field, wanted[field]])));
}
