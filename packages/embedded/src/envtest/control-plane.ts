/** An API server that envtest configures, with the other components of an embedded cluster in the same thread. */
import { start as startApiserver, type ApiserverConfig, type ApiserverStartOptions } from '@naru/apiserver';
import { RestClient } from '@naru/client';
import { UsageError, type Component, type Environment } from '@naru/component';
import { newClientTokens, startClients } from '../cluster-clients.ts';
import { ClusterCredentials } from '../cluster-credentials.ts';
import { LOOPBACK } from '../cluster-defaults.ts';
import { shapeOf } from '../cluster-shape.ts';
import { kubeletClient } from '../component-options.ts';
import { InProcessNetwork } from '../in-process-network.ts';
import { untilUsable } from '../readiness.ts';

/** Adds the components' requirements to the user's options: their tokens, the Node authorizer, and the cluster's CA. */
function admitting(credentials: ClusterCredentials, config: ApiserverConfig): ApiserverStartOptions {
  const { tls, tokens = '', authorizationModes: modes, authorizationConfig } = config;
  if (authorizationConfig !== undefined && !authorizationConfig.authorizers.includes('Node'))
    throw new UsageError('--authorization-config: naru envtest --controllers needs the Node authorizer');
  return {
    ...config,
    // The cluster's CA signs approved CertificateSigningRequests.
    tls: tls && { ...tls, clientCa: { ca: `${tls.clientCa?.current.ca ?? ''}\n${credentials.ca.cert}` } },
    tokens: `${tokens}\n${credentials.tokenFile}`,
    authorizationModes: modes.includes('Node') ? modes : ['Node', ...modes],
    kubelet: { ...config.kubelet, tls: credentials.issue(kubeletClient) },
  };
}

/**
 * Resolves when the nodes are Ready and the default ServiceAccount exists. /healthz and /readyz fail until then, so envtest waits too.
 * @throws UsageError for an invalid option, or the reason of `environment.signal`.
 */
export async function startControlPlane(
  { apiserver: config, nodes }: { readonly apiserver: ApiserverConfig; readonly nodes: number },
  environment: Environment,
): Promise<Component> {
  await using stack = new AsyncDisposableStack();
  const shape = shapeOf({ nodes });
  const environmentOf = (component: string): Environment => ({
    ...environment,
    logger: environment.logger.child({ component }),
  });
  const credentials = new ClusterCredentials();
  const tokens = newClientTokens(credentials);
  let isUsable = false;
  const checkUsable = (): void => {
    if (!isUsable) throw new Error('the controllers and nodes are starting');
  };

  const network = stack.use(new InProcessNetwork());
  const healthChecks = new Map([['poststarthook/start-controllers', checkUsable]]);
  const apiserver = stack.use(
    await startApiserver({ ...admitting(credentials, config), healthChecks }, environmentOf('apiserver')),
  );
  const access = { server: `http://${LOOPBACK}:${apiserver.port}`, connect: network.connectTo(apiserver) };
  // envtest does not write the CA of the serving certificate to disk, so pods trust the certificate itself.
  const { cert } = config.tls?.certificate.current ?? {};
  const serviceAccounts = {
    rootCa: { ca: cert ?? credentials.ca.cert },
    serviceAccountKey: config.serviceAccounts.signingKey,
  };
  const { failed } = stack.use(
    await startClients({ ...shape, credentials, tokens, access, serviceAccounts }, environmentOf),
  );

  await using client = new RestClient({ ...access, bearerToken: tokens.controllerManager });
  await Promise.race([untilUsable(client, shape, environment.signal), failed]);
  isUsable = true;
  const running = stack.move();
  return {
    failed,
    stopDelayMs: apiserver.stopDelayMs,
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}
