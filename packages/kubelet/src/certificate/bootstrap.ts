import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { RestClient, loadKubeconfig, withFailover } from '@naru/client';
import {
  backoffMs,
  isKeyPair,
  newKubeconfig,
  readKubeconfig,
  writeDurably,
  type Clock,
  type Logger,
} from '@naru/component';
import { validityOf, type CertificateStore } from './certificate-store.ts';
import { obtainCertificate } from './obtain-certificate.ts';

const retry = { baseMs: 1000, maxMs: 30_000, jitter: 0.1 } as const;

interface BootstrapOptions {
  readonly kubeconfig: string;
  /** Kubeconfig with a bootstrap token, used only to request the client certificate. */
  readonly bootstrapKubeconfig: string;
  readonly apiServersFile?: string | undefined;
  readonly nodeName: string;
  readonly store: CertificateStore;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * TLS bootstrapping (kubelet/certificate/bootstrap): requests a client certificate from the API server, and writes a kubeconfig
 * that refers to it. Does nothing if the kubeconfig already has a valid certificate.
 */
export async function bootstrapIdentity(options: BootstrapOptions): Promise<void> {
  const { bootstrapKubeconfig, nodeName, store, clock, random, logger, signal } = options;
  await repairKubeconfig(options);
  if (await isUsable(options)) return;
  const api = await loadKubeconfig(bootstrapKubeconfig);
  const done = new AbortController();
  using _probes = { [Symbol.dispose]: () => done.abort() };
  const access = await withFailover(api, options.apiServersFile, { clock, logger, signal: done.signal });
  await using client = new RestClient({ ...access, userAgent: 'kubelet' });
  for (let failures = 0; ; failures++)
    try {
      const pair = await obtainCertificate({ nodeName, purpose: 'client', hosts: [] }, { client, clock, signal });
      await store.write(pair, clock.now());
      break;
    } catch (error) {
      signal.throwIfAborted();
      logger.warn({ err: error }, 'failed to obtain a client certificate, retrying');
      await clock.sleep(backoffMs(failures, { ...retry, random }), { signal });
    }
  await writeKubeconfig(options, api);
}

/**
 * Repairs the kubeconfig, which refers to the certificate by absolute path. If the directory was moved or copied, the path is
 * updated. A damaged kubeconfig is rebuilt for the stored certificate. Neither repair needs the bootstrap token, which has
 * usually expired.
 */
async function repairKubeconfig(options: BootstrapOptions): Promise<void> {
  const { kubeconfig, bootstrapKubeconfig, store, logger } = options;
  if (!existsSync(kubeconfig) || !existsSync(store.current)) return;
  const found = await readKubeconfig(kubeconfig).catch(() => undefined);
  if (found === undefined) {
    logger.warn({ path: kubeconfig }, 'rebuilding damaged kubeconfig');
    return await writeKubeconfig(options, await loadKubeconfig(bootstrapKubeconfig));
  }
  const recorded = found.user['client-certificate'] ?? '';
  if (
    basename(recorded) !== basename(store.current) ||
    resolve(dirname(kubeconfig), recorded) === resolve(store.current)
  )
    return;
  const text = await readFile(kubeconfig, 'utf8');
  const quoted = (path: string): string => JSON.stringify(path).slice(1, -1);
  await writeDurably(
    kubeconfig,
    text.replaceAll(quoted(recorded), () => quoted(resolve(store.current))),
    { mode: 0o600 },
  );
}

async function writeKubeconfig(
  { kubeconfig, store }: BootstrapOptions,
  api: Awaited<ReturnType<typeof loadKubeconfig>>,
): Promise<void> {
  const { server, tls, tlsServerName, insecureSkipTlsVerify, namespace } = api;
  const config = newKubeconfig(
    { cluster: 'default-cluster', user: 'default-auth', context: 'default-context' },
    { server, tls: { ca: tls.ca ?? '' }, tlsServerName, insecureSkipTlsVerify, namespace, pemFile: store.current },
  );
  await writeDurably(kubeconfig, `${JSON.stringify(config, undefined, 2)}\n`, { mode: 0o600 });
}

/** Whether the kubeconfig has an unexpired certificate and its key. An unreadable kubeconfig counts as unusable. */
async function isUsable({ kubeconfig, store, clock, logger }: BootstrapOptions): Promise<boolean> {
  if (!existsSync(kubeconfig)) return false;
  try {
    const { cert, key } = (await loadKubeconfig(kubeconfig)).tls;
    if (cert === undefined || key === undefined) return false;
    if (isKeyPair({ cert, key })) return validityOf({ cert, key }).notAfterMs > clock.now();
    logger.error(
      { path: store.current },
      'client certificate is damaged; requesting a new one, which needs a valid bootstrap token',
    );
    return false;
  } catch (error) {
    logger.warn({ err: error }, 'kubeconfig is unusable, bootstrapping again');
    return false;
  }
}
