import { RestClient, type RestClientOptions } from '@naru/client';
import {
  DynamicTls,
  HealthServer,
  RestClientMetrics,
  type Component,
  type Environment,
  type HostPort,
  type Suspendable,
  type TlsMaterial,
} from '@naru/component';
import { lowestBindablePort } from '@naru/node';
import { Registry } from 'prom-client';
import { bootstrapIdentity } from './certificate/bootstrap.ts';
import { CertificateManager } from './certificate/certificate-manager.ts';
import { CertificateMetrics } from './certificate/certificate-metrics.ts';
import { CertificateStore } from './certificate/certificate-store.ts';
import { clientCertificateStore, followCredentials, type KubeconfigAccess } from './certificate/kubeconfig-access.ts';
import type { KubeletSettings } from './kubelet-options.ts';
import { Kubelet } from './kubelet.ts';
import { heartbeatTimeoutMs } from './node/node-agent.ts';
import { nodeIPsOf } from './plan/pod-network.ts';

export interface StartOptions extends KubeletSettings {
  /** Credentials as values, or a kubeconfig file. With `bootstrapKubeconfig`, TLS bootstrapping writes that file if necessary. */
  readonly api: RestClientOptions | (KubeconfigAccess & { readonly bootstrapKubeconfig?: string | undefined });
  /** The serving certificate. Default: a self-signed one. */
  readonly tls?: TlsMaterial | DynamicTls | undefined;
  /** Request and rotate the serving certificate instead of using `tls`. Default: false. */
  readonly rotateServerCertificates?: boolean;
  /** Its `ca` verifies the client certificates of callers of the kubelet API. */
  readonly clientCA?: TlsMaterial | DynamicTls | undefined;
  /** Address of /healthz and /metrics. Default: they are not served. */
  readonly health?: HostPort | undefined;
}

export interface RunningKubelet extends Component, Suspendable {
  /** The port of the kubelet API. */
  readonly port: number;
}

/** Starts a kubelet and resolves when it serves its API. Disposal leaves the pods running. */
export async function start(options: StartOptions, environment: Environment): Promise<RunningKubelet> {
  const { signal: _, ...services } = environment;
  const { nodeName, health } = options;
  const { certDir } = options.server;
  await using stack = new AsyncDisposableStack();
  const stop = stack.adopt(new AbortController(), (controller) => controller.abort());
  const background = { ...services, signal: stop.signal };

  const serverStore =
    options.rotateServerCertificates === true ? new CertificateStore(certDir, 'kubelet-server') : undefined;
  const tls =
    serverStore === undefined ? options.tls && DynamicTls.of(options.tls) : await storedCertificate(serverStore);
  const clientCA = options.clientCA && DynamicTls.of(options.clientCA);
  for (const each of [tls, clientCA]) void each?.follow(background, stop.signal);

  const access = options.api;
  const clientStore = clientCertificateStore(certDir);
  if ('kubeconfig' in access && access.bootstrapKubeconfig !== undefined) {
    const { bootstrapKubeconfig } = access;
    await bootstrapIdentity({ ...environment, ...access, bootstrapKubeconfig, nodeName, store: clientStore });
  }
  const followed = 'kubeconfig' in access ? await followCredentials(access, certDir, background) : access;
  const registry = new Registry();
  const api = {
    ...followed,
    tls: DynamicTls.of(followed.tls ?? {}),
    userAgent: 'kubelet',
    clock: services.clock,
    metrics: new RestClientMetrics(registry),
  };
  const client = stack.use(new RestClient(api));
  const timeoutMs = heartbeatTimeoutMs(options.node);
  const heartbeatClient = stack.use(new RestClient({ ...api, connections: 2, leavesFailingServer: true, timeoutMs }));

  const rotate = (store: CertificateStore, purpose: 'client' | 'server', used: DynamicTls | undefined): void => {
    const hosts = purpose === 'client' ? [] : [nodeName, ...nodeIPsOf(options.network)];
    const onRotated = async (): Promise<unknown> => await used?.refresh();
    const metrics = new CertificateMetrics(registry, purpose, services.clock);
    const manager = new CertificateManager({
      ...services,
      client,
      store,
      purpose,
      hosts,
      nodeName,
      onRotated,
      metrics,
    });
    const rotation = manager.run(stop.signal);
    stack.defer(async () => {
      stop.abort();
      await rotation;
    });
  };
  if ('kubeconfig' in access && access.rotateCertificates) rotate(clientStore, 'client', api.tls);
  if (serverStore !== undefined) rotate(serverStore, 'server', tls);

  const directApiAccess =
    options.runtime.name === 'process' ? { server: api.server, lowestBindablePort: lowestBindablePort() } : undefined;
  const kubelet = new Kubelet({
    ...options,
    ...services,
    client,
    heartbeatClient,
    registry,
    directApiAccess,
    tls,
    clientCA,
  });
  if (health !== undefined) {
    const healthServer = new HealthServer({ ...health, registry, logger: services.logger });
    await stack.use(healthServer).start();
  }
  await stack.use(kubelet).start();
  const running = stack.move();
  return {
    port: kubelet.port,
    suspend: async () => await kubelet.suspend(),
    resume: async () => await kubelet.resume(),
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}

/** The certificate in the store, which is empty until one is issued. */
async function storedCertificate(store: CertificateStore): Promise<DynamicTls> {
  const read = async (): Promise<TlsMaterial> => (await store.read()) ?? {};
  return new DynamicTls(await read(), read);
}
