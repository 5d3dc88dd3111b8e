import { join, posix } from 'node:path';
import {
  configMaps,
  namespaceOf,
  nodes,
  secrets,
  services,
  type Container,
  type Pod,
  type Stored,
  type Volume,
} from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import type { Clock, HostPort } from '@naru/component';
import type { ObjectCache } from './object-cache.ts';
import type { DownwardFacts } from './plan/downward-api.ts';
import { expandCommand, makeEnvironment } from './plan/environment.ts';
import { podNames } from './plan/pod-network.ts';
import { specOf } from './plan/pod-spec.ts';
import { isProjection, subPathOf } from './pod/container-mounts.ts';
import { readEnvironmentObjects } from './pod/environment-objects.ts';
import { Prober, probeUserAgent, resolvePort } from './probe/prober.ts';
import { writeAtomically } from './volume/atomic-writer.ts';
import { writePlainly } from './volume/plain-writer.ts';
import { ProjectedFiles } from './volume/projected-files.ts';
import { ServiceAccountTokens } from './volume/service-account-token.ts';

export interface VolumeMountPoint {
  readonly volume: Volume;
  /** The mounted file or directory, relative to the directory of `writeVolumes`. */
  readonly source: string;
  readonly mountPath: string;
  /** Whether `writeVolumes` fills the volume. */
  readonly isProjected: boolean;
  readonly isReadOnly: boolean;
}

export interface ContainerLaunch {
  readonly hostname: string;
  readonly env: Readonly<Record<string, string>>;
  /** The container's `command` without the program, followed by its `args`. */
  readonly args: readonly string[];
  readonly mounts: readonly VolumeMountPoint[];
}

interface ExternalContainerOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly container: Container;
  /** Gets each token for the API server before it is written to a volume. */
  readonly onToken: (token: string) => void;
}

/** Gives a process that another program starts what the kubelet gives a container of a running pod, and probes it. */
export class ExternalContainer implements AsyncDisposable {
  readonly #options: ExternalContainerOptions;
  readonly #objects: Pick<ObjectCache, 'configMap' | 'secret'>;
  readonly #files: ProjectedFiles;
  readonly #prober = new Prober({
    runtime: { execSync: async () => await Promise.reject(new Error("the container's programs are not available")) },
    userAgent: probeUserAgent,
  });
  #allocatable: DownwardFacts['allocatable'] | undefined;

  constructor(options: ExternalContainerOptions) {
    const { client, onToken } = options;
    this.#options = options;
    this.#objects = {
      configMap: async ({ namespace }, name) => await unlessGone(client.get(configMaps, name, { namespace })),
      secret: async ({ namespace }, name) => await unlessGone(client.get(secrets, name, { namespace })),
    };
    const issuer = new ServiceAccountTokens(options);
    const token: ServiceAccountTokens['token'] = async (pod, request) => {
      const issued = await issuer.token(pod, request);
      if ((request.audience ?? '') === '') onToken(issued);
      return issued;
    };
    this.#files = new ProjectedFiles({ objects: this.#objects, tokens: { token }, isolates: false });
  }

  /** The port of the readiness probe; undefined unless it connects to one. @throws Error for an unknown port name */
  get probePort(): number | undefined {
    const { container } = this.#options;
    const { httpGet, tcpSocket, grpc } = container.readinessProbe ?? {};
    const port = (httpGet ?? tcpSocket ?? grpc)?.port;
    return port === undefined ? undefined : resolvePort(port, container);
  }

  /**
   * @param api the address in the variables of the `kubernetes` Service
   * @param overrides replace the container's variables, also in its arguments
   * @throws Error with the kubelet's message if an object or a key is missing
   */
  async resolve(
    pod: Stored<Pod>,
    api: HostPort,
    overrides: Readonly<Record<string, string>>,
  ): Promise<ContainerLaunch> {
    const { client, container } = this.#options;
    const [facts, found, local] = await Promise.all([
      this.#factsOf(pod),
      readEnvironmentObjects(this.#objects, { pod, container, signal: new AbortController().signal }),
      client.list(services, { namespace: namespaceOf(pod) }),
    ]);
    const apiService = {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { ...pod.metadata, namespace: 'default', name: 'kubernetes' },
      spec: { clusterIP: api.host, ports: [{ name: 'https', port: api.port }] },
    };
    const others = local.items.filter(({ metadata }) => metadata.name !== 'kubernetes');
    const variables = makeEnvironment(
      { ...facts, ...found, services: [...others, apiService], fileValue: () => undefined },
      container,
    );
    const { hostname } = podNames(pod, { clusterDNS: [], clusterDomain: 'cluster.local' });
    const all = [...variables, ...Object.entries(overrides).map(([key, value]) => ({ key, value }))];
    const env = new Map(all.map(({ key, value }) => [key, value]));
    const mounts = (container.volumeMounts ?? []).flatMap((mount) => {
      const volume = specOf(pod).volumes?.find(({ name }) => name === mount.name);
      if (volume === undefined) return [];
      const subPath = subPathOf(mount, (name) => env.get(name));
      return {
        volume,
        source: posix.join(volume.name, subPath),
        mountPath: posix.resolve('/', mount.mountPath),
        isProjected: isProjection(volume),
        isReadOnly: isProjection(volume) || mount.readOnly === true,
      };
    });
    return {
      hostname,
      env: { HOSTNAME: hostname, ...Object.fromEntries(env) },
      args: expandCommand([...(container.command?.slice(1) ?? []), ...(container.args ?? [])], all),
      mounts,
    };
  }

  /**
   * Updates the container's ConfigMap, Secret, downward API and projected volumes, each in the subdirectory of its name. Calls must
   * not overlap.
   * @returns the errors of the volumes that keep their previous files
   */
  async writeVolumes(pod: Stored<Pod>, directory: string): Promise<readonly unknown[]> {
    const { container, clock } = this.#options;
    const facts = await this.#factsOf(pod);
    const isMounted = ({ name }: Volume): boolean =>
      container.volumeMounts?.some((each) => each.name === name) === true;
    const results = await Promise.allSettled(
      (specOf(pod).volumes ?? [])
        .filter((each) => isProjection(each) && isMounted(each))
        .map(async (volume) => {
          const payload = await this.#files.payloadOf(facts, volume);
          const path = join(directory, volume.name);
          if (process.platform === 'win32') writePlainly(path, payload);
          else await writeAtomically(path, payload, new Date(clock.now()));
        }),
    );
    return results.flatMap((each) => (each.status === 'rejected' ? [each.reason as unknown] : []));
  }

  /** Runs the readiness probe once, against the address that leads to `probePort`. @returns why it failed, if it did */
  async probe(pod: Stored<Pod>, address: HostPort): Promise<string | undefined> {
    const { container } = this.#options;
    const { httpGet, tcpSocket, grpc, timeoutSeconds = 1 } = container.readinessProbe ?? {};
    const probe = {
      ...(httpGet && { httpGet: { ...httpGet, ...address } }),
      ...(tcpSocket && { tcpSocket: address }),
      ...(grpc && { grpc: { ...grpc, port: address.port } }),
    };
    const target = { pod, container, containerId: '', podIP: address.host };
    const { result, output } = await this.#prober.probe(probe, target, timeoutSeconds * 1000);
    return result === 'success' || result === 'warning' ? undefined : output;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#prober[Symbol.asyncDispose]();
  }

  async #factsOf(pod: Stored<Pod>): Promise<DownwardFacts> {
    const { client } = this.#options;
    this.#allocatable ??= (await client.get(nodes, specOf(pod).nodeName ?? '')).status?.allocatable ?? {};
    const { podIPs = [], hostIPs = [] } = pod.status ?? {};
    return {
      pod,
      podIPs: podIPs.map(({ ip }) => ip),
      hostIPs: hostIPs.map(({ ip }) => ip),
      allocatable: this.#allocatable,
    };
  }
}
