import type { Container, Pod, Stored } from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import { until } from '@naru/component/poll';
import type { EmbeddedCluster } from '@naru/embedded';
import { ExternalContainer, referencedObjects } from '@naru/kubelet';
import { ClusterError, type Identity } from '@naru/testing-core';
import type { StandInSpec } from '../../launcher.ts';
import type { Listener, Proxy } from '../faults/proxy.ts';
import { StoreFollower } from '../store-follower.ts';
import { containerOf, DeploymentPods } from './deployment-pods.ts';
import { releaseLeases } from './leases.ts';
import { OutsideRelay } from './outside-relay.ts';
import { PodNetwork } from './pod-network.ts';
import { PodProcess } from './pod-process.ts';
import { Sandbox } from './sandbox.ts';

/** How long a pod's status and endpoints get to follow its probe. They never do if its node has failed. */
const READINESS_MS_MAX = 2000;
/** How long after its start the API server's calls may still fail, for example until a CA has been injected. */
const SERVING_MS_MAX = 5000;

/** A generated name keeps this much of its prefix. */
const POD_PREFIX_MAX = 58;

interface StandInOptions {
  readonly context: {
    readonly client: Client;
    readonly standIns: Set<StandIn>;
    readonly certManager: { readonly warnings: ReadonlySet<string> };
    readonly removeAtExit: (path: string) => void;
  };
  readonly cluster: EmbeddedCluster;
  readonly spec: StandInSpec;
  readonly timeoutMs: number;
}

interface Start {
  readonly proxy: Proxy;
  readonly listener: Listener;
  /** A restart keeps the emptyDir volumes, as that of a container does. */
  readonly isRestart: boolean;
  readonly hasRequested: () => boolean;
  /** The names of the Leases that the operator has written. */
  readonly writtenLeases: () => ReadonlySet<string>;
}

interface Parts {
  readonly pods: DeploymentPods;
  readonly pod: Stored<Pod>;
  readonly container: Container;
  readonly sandbox: Sandbox;
  readonly calledPorts: ReadonlySet<number>;
}

/** Makes a local process stand in for the pods of a Deployment, through all of its starts. */
export class StandIn implements AsyncDisposable {
  readonly #options: StandInOptions;
  readonly #pods: DeploymentPods;
  readonly #spec: Container;
  readonly #sandbox: Sandbox;
  readonly #container: ExternalContainer;
  readonly #network: PodNetwork;
  readonly #relay: OutsideRelay;
  readonly #resources = new AsyncDisposableStack();
  readonly #warnings = new Set<string>();
  /** The latest version of the pod whose name the process has. */
  #pod: Stored<Pod>;
  #proxy: Proxy | undefined;
  #process: PodProcess | undefined;
  /** The ports that a start waits for. */
  readonly #calledPorts: Set<number>;
  #isReady = false;
  /** When the current start ended. */
  #startedMs = Infinity;
  /** Not the slowest, since a fault may have delayed that one. */
  #fastestStartMs = Infinity;

  private constructor(options: StandInOptions, { pods, pod, container, sandbox, calledPorts }: Parts) {
    const { context, cluster } = options;
    this.#options = options;
    this.#pods = pods;
    this.#pod = pod;
    this.#spec = container;
    this.#calledPorts = new Set(calledPorts);
    this.#sandbox = this.#resources.use(sandbox);
    this.#network = this.#resources.use(new PodNetwork(cluster.redirects, sandbox.namespaces));
    this.#relay = this.#resources.use(new OutsideRelay(options.spec.outsideServices, sandbox.namespaces));
    const { clock } = cluster.time.environmentOf('stand-in');
    const onToken = (token: string): void => this.#proxy?.addToken(token);
    this.#container = this.#resources.use(new ExternalContainer({ client: context.client, clock, container, onToken }));
    this.#resources.defer(async () => await this.#process?.stopped());
    context.standIns.add(this);
    for (const { name } of pod.spec?.initContainers ?? [])
      this.#warnings.add(`the init container ${name} does not run, so the operator will not find its files`);
    if (container.readinessProbe?.exec !== undefined)
      this.#warnings.add(
        "the readiness probe's command does not run, so the pod is Ready at the operator's first request",
      );
  }

  /** @throws ClusterError */
  static async open(options: StandInOptions): Promise<StandIn> {
    const { context, cluster, spec, timeoutMs } = options;
    const pods = await DeploymentPods.find(context.client, spec.deployment);
    await cluster.settle({ timeout: timeoutMs });
    await pods.replacePlaceholderImages();
    await cluster.settle({ timeout: timeoutMs });
    const [pod] = await pods.running();
    if (pod === undefined) throw await pods.notRunning();
    const container = containerOf(pod, spec.container);
    if ([...context.standIns].some((each) => each.key === `${pods.namespace}/${pods.name}`))
      throw new ClusterError(`another command already stands in for the Deployment ${spec.deployment}`);
    const calledPorts = await pods.calledPorts(pod, container);
    const sandbox = await Sandbox.open({ hostNetwork: pod.spec?.hostNetwork === true }, context.removeAtExit);
    await using stack = new AsyncDisposableStack();
    const standIn = stack.use(new StandIn(options, { pods, pod, container, sandbox, calledPorts }));
    await standIn.#relay.start();
    stack.move();
    return standIn;
  }

  get namespace(): string {
    return this.#pods.namespace;
  }

  get name(): string {
    return this.#pods.name;
  }

  /** The Deployment, as `NAMESPACE/NAME`. */
  get key(): string {
    return `${this.namespace}/${this.name}`;
  }

  get identity(): Identity {
    return { serviceAccount: `${this.namespace}/${this.#pod.spec?.serviceAccountName ?? 'default'}` };
  }

  /** What the process lacks. Only failed connections to outside services are added after the first start. */
  get warnings(): readonly string[] {
    return [...this.#options.context.certManager.warnings, ...this.#warnings, ...this.#relay.warnings];
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs;
  }

  /** Whether a call to the process may fail only because it is being started. */
  get isStarting(): boolean {
    return this.#process !== undefined && performance.now() < this.#startedMs + SERVING_MS_MAX;
  }

  /** The names of the Secrets in the container's volumes. */
  get mountedSecrets(): readonly string[] {
    return (this.#pod.spec?.volumes ?? [])
      .filter(({ name }) => this.#spec.volumeMounts?.some((each) => each.name === name))
      .flatMap(({ secret, projected }) => [
        secret?.secretName,
        ...(projected?.sources ?? []).map((each) => each.secret?.name),
      ])
      .filter((each) => each !== undefined);
  }

  /** The objects and fields that change with the pods' readiness, in the syntax of the option `ignore`. */
  async ownObjects(): Promise<readonly string[]> {
    return await this.#pods.dependents();
  }

  /** Makes the pods unready, as they are while no process runs. */
  async markStopped(): Promise<void> {
    this.#isReady = false;
    this.#startedMs = Infinity;
    await this.#pods.setReady(await this.#pods.running(), { isReady: false });
    await this.#untilShown({ isReady: false });
  }

  /** Prepares one start. The previous one must have been stopped. @throws ClusterError */
  async prepare(start: Start): Promise<PodProcess> {
    const { proxy, listener, isRestart, hasRequested, writtenLeases } = start;
    const { context, cluster, spec } = this.#options;
    this.#proxy = proxy;
    const running = await this.#pods.running();
    const pod = running.find(({ metadata }) => metadata.uid === this.#pod.metadata.uid) ?? running[0];
    if (pod === undefined) throw await this.#pods.notRunning();
    this.#pod = pod;
    if (!isRestart) await Promise.all([this.#sandbox.clearVolumes(), this.markStopped()]);
    const { hostname: host, port } = new URL(listener.server);
    const api = { host, port: Number(port) };
    const [launch, errors, ports] = await Promise.all([
      this.#container.resolve(pod, api, spec.env ?? {}),
      this.#container.writeVolumes(pod, this.#sandbox.volumes),
      this.#route(running),
      this.#network.expose(listener, api),
    ]).catch((error: unknown) => {
      throw new ClusterError(`the operator's container cannot start: ${messageOf(error)}`);
    });
    // At a restart, a volume whose source has been deleted keeps its files.
    if (!isRestart && errors.length > 0)
      throw new ClusterError(`the operator's volumes cannot be mounted: ${errors.map(messageOf).join('; ')}`);
    this.#relay.checkFree(ports);
    await this.#network.checkFree(ports);
    const release = async (): Promise<void> =>
      await releaseLeases(context.client, {
        namespace: this.namespace,
        hostname: launch.hostname,
        written: writtenLeases(),
      });
    if (!isRestart) await release();
    const files = {
      kubeconfig: listener.kubeconfig,
      hostsFile: this.#relay.hostsFile,
      workingDir: this.#spec.workingDir,
    };
    const prepared = await this.#sandbox.prepare(spec, { ...launch, ...files }, (each) => this.#warnings.add(each));
    const follower = this.#follow();
    const process = new PodProcess({
      launch: prepared,
      probe: this.#spec.readinessProbe,
      usualStartMs: Math.min(2 * this.#fastestStartMs, this.timeoutMs / 2),
      check: async () => await this.#check(hasRequested),
      onReadiness: async ({ isReady }) => {
        this.#isReady = isReady;
        await follower.sync();
        await this.#untilShown({ isReady });
      },
      isServing: async (ageMs) => await this.#isServing(ageMs),
      onStarted: () => {
        this.#startedMs = performance.now();
        // The controllers' backoff has grown while their calls to the operator's webhooks failed.
        cluster.time.fireRetries();
      },
      onStopped: async () => {
        this.#fastestStartMs = Math.min(this.#fastestStartMs, process.startMs ?? Infinity);
        await follower[Symbol.asyncDispose]();
        await Promise.all([this.markStopped(), release()]);
      },
    });
    this.#process = process;
    // A source may have changed since the volumes were written.
    await follower.sync();
    return process;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#options.context.standIns.delete(this);
    await this.#resources.disposeAsync();
  }

  async #check(hasRequested: () => boolean): Promise<string | undefined> {
    const port = this.#container.probePort;
    if (port === undefined) return hasRequested() ? undefined : 'the operator has made no request';
    // A TLS server would log the bare connection as an error, and only a TCP probe needs it.
    const refusal = this.#spec.readinessProbe?.tcpSocket && (await this.#network.refusalAt(port));
    const failure = refusal ?? (await this.#container.probe(this.#pod, this.#network.addressOf(port)));
    const problem = failure && (refusal ?? (await this.#network.refusalAt(port)) ?? failure);
    return problem && `its readiness probe fails: ${problem}`;
  }

  /** A port that stays closed for half of the timeout is not waited for again. */
  async #isServing(ageMs: number): Promise<boolean> {
    for (const port of this.#calledPorts) {
      if (await this.#network.servesTls(port)) continue;
      if (ageMs < this.timeoutMs / 2) return false;
      this.#calledPorts.delete(port);
      this.#warnings.add(`the operator does not serve TLS on the port ${port}, which a webhook or an APIService calls`);
    }
    return true;
  }

  async #untilShown(readiness: { readonly isReady: boolean }): Promise<void> {
    await until(async () => await this.#pods.shows(this.#pod.metadata.name, readiness), READINESS_MS_MAX);
  }

  /** Keeps the volumes, routes and readiness up to date while the process runs. */
  #follow(): StoreFollower {
    const { namespace, name } = this.#pods;
    const { configMaps, secrets } = referencedObjects(this.#pod);
    const sources = new Set([
      ...Array.from(configMaps, (each) => `/registry/configmaps/${namespace}/${each}`),
      ...Array.from(secrets, (each) => `/registry/secrets/${namespace}/${each}`),
    ]);
    const prefixes = [
      `/registry/pods/${namespace}/${name.slice(0, POD_PREFIX_MAX)}`,
      `/registry/services/specs/${namespace}/`,
    ];
    return new StoreFollower({
      cluster: this.#options.cluster,
      isRelevant: ({ key }) => sources.has(key) || prefixes.some((each) => key.startsWith(each)),
      reconcile: async () => {
        const running = await this.#pods.running();
        this.#pod = running.find(({ metadata }) => metadata.uid === this.#pod.metadata.uid) ?? this.#pod;
        await Promise.all([this.#container.writeVolumes(this.#pod, this.#sandbox.volumes), this.#route(running)]);
        await this.#pods.setReady(running, { isReady: this.#isReady });
      },
    });
  }

  /** Routes the ports that the container declares, its probe uses or a Service targets. @returns those ports */
  async #route(running: readonly Stored<Pod>[]): Promise<ReadonlySet<number>> {
    const declared = (this.#spec.ports ?? []).flatMap(({ containerPort, protocol = 'TCP' }) =>
      protocol === 'TCP' ? containerPort : [],
    );
    const own = new Set([...declared, this.#container.probePort].filter((each) => each !== undefined));
    const targeted = (await this.#pods.servicesOf(this.#pod))
      .flatMap(({ spec }) => spec?.ports ?? [])
      .flatMap(({ targetPort }) => (typeof targetPort === 'number' ? targetPort : []));
    const ports = own.union(new Set(targeted));
    await this.#network.route(this.#pod, running, ports);
    return ports;
  }
}
