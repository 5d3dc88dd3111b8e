import type { SecureContextOptions } from 'node:tls';
import { configMaps } from '@naru/api';
import { connectComponent, type RestClientOptions } from '@naru/client';
import {
  DynamicTls,
  HealthServer,
  https,
  listen,
  realTime,
  renewServer,
  type Component,
  type Environment,
  type HostPort,
} from '@naru/component';
import { renewingCertificate } from '@naru/component/self-signed-certificate';
import { MetricsApi } from './metrics-api.ts';
import { Registration, serviceName } from './registration.ts';
import { Scraper } from './scraper.ts';

/** The ConfigMap in which API servers publish the CA of their front-proxy client certificate. */
const authentication = { namespace: 'kube-system', name: 'extension-apiserver-authentication' } as const;
const CA_KEY = 'requestheader-client-ca-file';

export interface MetricsServerOptions {
  /** Its `tls` is also used for connections to kubelets. */
  readonly api: RestClientOptions;
  /** Address to serve the Metrics API on; port 0 picks a free port. */
  readonly address: HostPort;
  /** Host at which API servers reach this server. */
  readonly advertiseAddress: string;
  /** The serving certificate, for `metrics-server.kube-system.svc`. Default: a self-signed one. */
  readonly tls?: DynamicTls | undefined;
  readonly resolutionMs: number;
  readonly insecureKubelets: boolean;
  /** Address of the health and metrics endpoints; undefined disables them. */
  readonly healthz: HostPort | undefined;
}

export interface RunningMetricsServer extends Component {
  /** The bound port of the Metrics API. */
  readonly port: number;
}

/** Starts the metrics server. Resolves once it listens, before the first scrape. */
export async function start(options: MetricsServerOptions, environment: Environment): Promise<RunningMetricsServer> {
  const { clock, logger, signal } = environment;
  const { api, address, advertiseAddress, resolutionMs } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const { registry, client, informers } = connectComponent(
    cleanup,
    { ...api, userAgent: 'metrics-server' },
    environment,
  );
  const tls = api.tls instanceof DynamicTls ? api.tls : new DynamicTls(api.tls ?? {});
  const insecure = options.insecureKubelets;
  const scraper = cleanup.use(new Scraper({ informers, tls, insecure, resolutionMs, clock, logger }));
  const { handle } = new MetricsApi({ informers, scraper, clock });

  const host = `${serviceName.name}.${serviceName.namespace}.svc`;
  // TLS libraries look up a CA by its subject, so the certificates in the APIService's bundle need different ones.
  const subject = () => ({ commonName: `metrics-server@${environment.uuid()}`, dnsNames: [host] });
  const own = options.tls ?? (await renewingCertificate(subject, () => realTime(clock).now()));
  const clientCa = new DynamicTls({});
  // Accept only API servers, which have already authorized the request. Until their CA is known, every client is rejected.
  const context = (): SecureContextOptions => ({ ...own.current, ca: clientCa.current.ca ?? [] });
  const server = https.createServer({ ...context(), requestCert: true, rejectUnauthorized: true }, handle);
  renewServer(server, [own, clientCa], context);
  // Node would silently drop the groups beyond its limit on the number of headers.
  server.maxHeadersCount = 0;
  const follow = ({ data }: { readonly data?: Readonly<Record<string, string>> }): void => {
    try {
      const ca = data?.[CA_KEY];
      clientCa.use(ca === undefined ? {} : { ca });
    } catch (error) {
      logger.warn(
        { err: error },
        'invalid requestheader-client-ca-file in ConfigMap extension-apiserver-authentication',
      );
    }
  };
  informers
    .informer(configMaps, {
      namespace: authentication.namespace,
      fieldSelector: `metadata.name=${authentication.name}`,
    })
    .addHandlers({ added: follow, updated: follow });
  const port = await listen(server, address, { purpose: 'api', logger });
  cleanup.defer(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  const place = { host: advertiseAddress, port };
  const registration = cleanup.use(
    new Registration({ client, informers, address: place, tls: own, clock, logger, registry }),
  );
  cleanup.defer(() => stop.abort(new Error('metrics-server is shutting down')));
  void own.follow(environment, stop.signal);
  registration.start(stop.signal);
  scraper.start(stop.signal);
  informers.start(stop.signal);
  if (options.healthz !== undefined) {
    const scraped = (): void => {
      if (!scraper.hasScraped) throw new Error('no kubelet has been scraped yet');
    };
    const readyChecks = { 'metric-storage-ready': scraped };
    await cleanup.use(new HealthServer({ ...options.healthz, logger, registry, readyChecks })).start();
  }
  signal.throwIfAborted();
  return Object.assign(cleanup.move(), { port });
}
