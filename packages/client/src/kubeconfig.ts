import { dirname, resolve } from 'node:path';
import {
  DynamicTls,
  kubeconfigTls,
  readKubeconfig,
  readText,
  UsageError,
  type Clock,
  type Environment,
  type FlagTable,
  type KubeconfigContext,
  type Logger,
  type TlsMaterial,
} from '@naru/component';
import { withFailover } from './failover.ts';
import type { RestClientOptions } from './rest-client.ts';

export const apiServersFlag = {
  'api-servers-file': {
    type: 'string',
    description:
      "File with the URLs of further API servers, one per line, which is reloaded when it changes and need not exist. They are used while the kubeconfig's server is not ready.",
  },
} as const satisfies FlagTable;

/** The flags that `apiAccessFromFlags` converts. */
export const kubeconfigFlags = {
  kubeconfig: { type: 'string', description: 'Path to a kubeconfig file with the API server address and credentials.' },
  master: { type: 'string', description: 'URL of the API server; overrides the one in the kubeconfig.' },
  ...apiServersFlag,
} as const satisfies FlagTable;

/** An unusable kubeconfig; the message names the file. Components treat it as a usage error. */
export class KubeconfigError extends UsageError {}

/**
 * Loads the server and credentials of a kubeconfig context (by default, the current one). Referenced files are read, with
 * relative paths resolved against the kubeconfig's directory. Exec and auth-provider plugins are rejected.
 * @throws KubeconfigError
 */
export async function loadKubeconfig(
  path: string,
  options: { readonly context?: string } = {},
): Promise<Omit<RestClientOptions, 'tls'> & { readonly namespace: string; readonly tls: TlsMaterial }> {
  const fail = (why: string, cause?: unknown): KubeconfigError =>
    new KubeconfigError(`--kubeconfig ${path}: ${why}`, cause === undefined ? {} : { cause });
  let config: KubeconfigContext;
  try {
    config = await readKubeconfig(path, options);
  } catch (error) {
    throw fail((error as Error).message, error);
  }
  const { cluster, user, namespace = 'default', hasPlugin } = config;
  if (hasPlugin) throw fail('credential plugins are not supported');
  if (cluster.server === undefined || !URL.canParse(cluster.server)) throw fail('the cluster has no valid server URL');

  const { token: bearerToken, tokenFile } = user;
  let tls: TlsMaterial;
  try {
    tls = await kubeconfigTls(path, config);
    if (tokenFile !== undefined) await readText(resolve(dirname(path), tokenFile));
  } catch (error) {
    throw fail((error as Error).message, error);
  }
  return {
    server: cluster.server,
    namespace,
    tls,
    ...(bearerToken === undefined || bearerToken === '' ? {} : { bearerToken }),
    ...(tokenFile === undefined ? {} : { bearerTokenFile: resolve(dirname(path), tokenFile) }),
    ...(cluster['tls-server-name'] === undefined ? {} : { tlsServerName: cluster['tls-server-name'] }),
    ...(cluster['insecure-skip-tls-verify'] === true ? { insecureSkipTlsVerify: true } : {}),
  };
}

/** Like `loadKubeconfig`, but reloads rotated certificates until the signal aborts. @throws KubeconfigError */
export async function followKubeconfig(
  path: string,
  context: {
    readonly clock: Clock;
    readonly logger: Logger;
    readonly signal: AbortSignal;
    /** Reads a client certificate and key that, if present, take precedence over the kubeconfig's. */
    readonly readPair?: () => Promise<Required<Pick<TlsMaterial, 'cert' | 'key'>> | undefined>;
  },
): Promise<RestClientOptions & { readonly tls: DynamicTls }> {
  const { readPair } = context;
  const read = async (): Promise<TlsMaterial> => ({ ...(await loadKubeconfig(path)).tls, ...(await readPair?.()) });
  const first = await read();
  let tls: DynamicTls;
  try {
    tls = new DynamicTls(first, read);
  } catch (cause) {
    throw new KubeconfigError(`--kubeconfig ${path}: ${(cause as Error).message}`, { cause });
  }
  void tls.follow(context, context.signal);
  return { ...(await loadKubeconfig(path)), tls, clock: context.clock };
}

/**
 * Client options from `--kubeconfig`, `--api-servers-file` and `--master`. The last overrides the kubeconfig's server; alone, it gives anonymous access.
 * @throws UsageError if neither is set or the kubeconfig is invalid.
 */
export async function apiAccessFromFlags(
  flags: Readonly<Partial<Record<'kubeconfig' | 'master' | 'api-servers-file', string | undefined>>>,
  environment: Pick<Environment, 'clock' | 'logger' | 'signal'>,
): Promise<RestClientOptions> {
  const { kubeconfig, master } = flags;
  const loaded = kubeconfig === undefined ? undefined : await followKubeconfig(kubeconfig, environment);
  const server = master ?? loaded?.server;
  if (server === undefined) throw new UsageError('required flag: --kubeconfig');
  return await withFailover({ ...loaded, server }, flags['api-servers-file'], environment);
}
