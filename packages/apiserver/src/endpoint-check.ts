import { UsageError, type Clock, type Logger } from '@naru/component';
import { checkEndpoint, type EndpointProblem, type EtcdClient } from '@naru/etcd-client';
import type { ApiserverConfig } from './config.ts';

/** The pause between checks of an endpoint that is not up yet. */
const RECHECK_MS = 5000;

/**
 * Problems that only a different URL or a change to etcd can fix. Others may clear: certificates are reloaded, and users can be
 * added.
 */
const fatalCauses: ReadonlySet<EndpointProblem['cause']> = new Set(['certificateUsers', 'grpcOnly', 'noGateway']);
const transientCauses: ReadonlySet<EndpointProblem['cause']> = new Set(['unreachable', 'unavailable', 'learner']);

interface EndpointCheckOptions {
  readonly config: Pick<ApiserverConfig, 'etcdTls' | 'etcdConnect' | 'etcdPrefix'>;
  readonly client: Pick<EtcdClient, 'endpoints'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Logs why an endpoint of `--etcd-servers` is unusable, with the remedy. Each is rechecked until it works or has a fatal problem.
 * @throws UsageError if no endpoint has a usable JSON gateway, or the signal's reason.
 */
export async function checkStoreEndpoints(options: EndpointCheckOptions, signal: AbortSignal): Promise<void> {
  if (options.config.etcdConnect !== undefined) return;
  const fatal = await Promise.all(options.client.endpoints.map(async (url) => await follow(url, options, signal)));
  if (!fatal.includes(undefined)) throw new UsageError(`--etcd-servers: ${fatal.join('\n')}`);
}

/** @returns the message of a fatal problem; undefined once the endpoint works or is no longer listed */
async function follow(url: string, options: EndpointCheckOptions, signal: AbortSignal): Promise<string | undefined> {
  const { config, client, clock, logger } = options;
  let logged: string | undefined;
  while (client.endpoints.includes(url)) {
    const problem = await checkEndpoint(url, { tls: config.etcdTls, prefix: config.etcdPrefix, signal });
    if (problem === undefined) return undefined;
    const { cause, message } = problem;
    if (message !== logged)
      logger[transientCauses.has(cause) ? 'warn' : 'error'](
        { cause, problem: message },
        'store endpoint cannot be used',
      );
    logged = message;
    if (fatalCauses.has(cause)) return message;
    await clock.sleep(RECHECK_MS, { signal });
  }
  return undefined;
}
