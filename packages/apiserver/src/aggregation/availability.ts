/** Availability checks for APIServices (kube-aggregator/pkg/controllers/status). */
import { once } from 'node:events';
import { services, type APIService } from '@naru/api';
import { resolves, timeoutSignal, type DynamicTls } from '@naru/component';
import { request, type Agent } from 'undici';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { apiServiceName, remoteServiceOf } from './api-services.ts';
import { aggregatorUser, insecureConnectorOf, newAgent, userHeaders } from './remote-client.ts';
import { originOf, slicesOf, type ServiceResolver } from '../webhook/service-resolver.ts';

/** Concurrent requests per check. Each may reach a different endpoint, and one success is enough. */
const ATTEMPTS = 5;
/** Each attempt costs a TLS handshake, so the others start only if the first has not succeeded in this time. */
const FIRST_ATTEMPT_MS = 250;
const CHECK_TIMEOUT_MS = 5000;

interface Availability {
  readonly status: 'True' | 'False' | 'Unknown';
  readonly reason: string;
  readonly message: string;
}

interface AvailabilityOptions {
  readonly store: StoredObjects;
  readonly resolver: ServiceResolver;
  readonly certificate: DynamicTls;
}

const unavailable = (reason: string, message: string): Availability => ({ status: 'False', reason, message });

/** Computes the Available condition of an APIService. */
export async function availabilityOf(apiService: APIService, options: AvailabilityOptions): Promise<Availability> {
  const service = remoteServiceOf(apiService);
  if (service === undefined)
    return { status: 'True', reason: 'Local', message: 'Local APIServices are always available' };
  const { namespace, name, port } = service;
  const found = options.store.get(services, namespace, name);
  const what = `service/${name} in ${JSON.stringify(namespace)}`;
  if (found === undefined) return unavailable('ServiceNotFound', `${what} is not present`);
  if ((found.spec?.type ?? 'ClusterIP') === 'ClusterIP') {
    const servicePort = (found.spec?.ports ?? []).find((each) => each.port === port);
    if (servicePort === undefined) return unavailable('ServicePortError', `${what} is not listening on port ${port}`);
    const slices = slicesOf(options.store, { namespace, service: name });
    if (slices.length === 0) return unavailable('EndpointsNotFound', `cannot find endpointslices for ${what}`);
    const { name: portName = '' } = servicePort;
    const hasEndpoint = slices.some(
      ({ endpoints = [], ports = [] }) =>
        endpoints.some((each) => each.conditions?.ready !== false) &&
        ports.some((each) => (each.name ?? '') === portName && each.port !== undefined),
    );
    if (!hasEndpoint)
      return unavailable(
        'MissingEndpoints',
        `endpointslices for ${what} have no addresses with port name ${JSON.stringify(portName)}`,
      );
  }
  const failure = await discoveryFailure(apiService, options);
  return failure === undefined
    ? { status: 'True', reason: 'Passed', message: 'all checks passed' }
    : unavailable('FailedDiscoveryCheck', failure);
}

/**
 * Returns the error message if the discovery endpoint cannot be reached. The serving certificate is not verified, because the
 * response body is discarded.
 */
async function discoveryFailure(
  apiService: APIService,
  { resolver, certificate }: AvailabilityOptions,
): Promise<string | undefined> {
  const service = remoteServiceOf(apiService);
  if (service === undefined) return undefined;
  const { group = '', version = '' } = apiService.spec ?? {};
  const isLegacy = apiServiceName({ group, version }) === 'v1.';
  const path = isLegacy ? `/api/${version}` : `/apis/${group}/${version}`;
  const agent = newAgent(insecureConnectorOf(apiService, certificate.current));
  try {
    const attempt = async (): Promise<void> => await check(`${originOf(resolver.resolve(service))}${path}`, agent);
    const first = attempt();
    using late = timeoutSignal(FIRST_ATTEMPT_MS);
    const passed = resolves(first);
    if (!(await Promise.race([passed, once(late, 'abort').then(() => false)])))
      await Promise.any([first, ...Array.from({ length: ATTEMPTS - 1 }, attempt)]);
    return undefined;
  } catch (error) {
    const last = (error as AggregateError).errors.at(-1) as Error | undefined;
    return last?.message ?? 'unknown error';
  } finally {
    await agent.destroy();
  }
}

async function check(url: string, agent: Agent): Promise<void> {
  const failing = (why: string): Error => new Error(`failing or missing response from ${url}: ${why}`);
  let statusCode: number;
  try {
    using signal = timeoutSignal(CHECK_TIMEOUT_MS);
    const answer = await request(url, {
      headers: userHeaders(aggregatorUser),
      dispatcher: agent,
      signal,
    });
    ({ statusCode } = answer);
    await answer.body.dump();
  } catch (error) {
    const { cause, message, name } = error as Error;
    const why =
      name === 'TimeoutError' ? 'context deadline exceeded' : cause instanceof Error ? cause.message : message;
    throw failing(`Get ${JSON.stringify(url)}: ${why}`);
  }
  if (statusCode < 200 || statusCode >= 300) throw failing(`bad status from ${url}: ${statusCode}`);
}
