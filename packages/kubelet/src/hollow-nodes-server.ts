/** The kubelet with `--hollow-nodes`. */
import { NODE_DOWN_ANNOTATION, nodes, type GroupedNode, type Node, type Stored } from '@naru/api';
import {
  DynamicTls,
  HealthServer,
  newProcessRegistry,
  RestClientMetrics,
  type Component,
  type Environment,
} from '@naru/component';
import { followCredentials } from './certificate/kubeconfig-access.ts';
import { HollowKubelets } from './hollow-kubelets.ts';
import { HollowNodes } from './hollow-nodes.ts';
import type { StartOptions } from './server.ts';

const isDown = ({ metadata }: Node): boolean => metadata.annotations?.[NODE_DOWN_ANNOTATION] === 'true';

/** Starts the nodes. One stops when its Node gets `NODE_DOWN_ANNOTATION`, until it loses that or the process restarts. */
export async function startHollowNodes(
  options: StartOptions,
  group: readonly GroupedNode[],
  environment: Environment,
): Promise<Component> {
  const { api: access, health } = options;
  const { logger } = environment;
  await using stack = new AsyncDisposableStack();
  const { signal } = stack.adopt(new AbortController(), (stop) => stop.abort());
  const background = { ...environment, signal };
  const [tls, clientCA] = [options.tls, options.clientCA].map((each) => each && DynamicTls.of(each));
  for (const each of [tls, clientCA]) void each?.follow(background, signal);
  const registry = newProcessRegistry();
  const api = {
    ...('kubeconfig' in access ? await followCredentials(access, options.server.certDir, background) : access),
    metrics: new RestClientMetrics(registry),
  };
  const shared = stack.use(await HollowNodes.start({ ...options, api, tls, clientCA }, environment));

  const warn = (node: string, error: unknown): void =>
    logger.warn({ node, err: error }, 'failed to start or stop a node');
  const environmentOf = (node: string): Environment => ({ ...environment, logger: logger.child({ node }) });
  const kubelets = stack.use(new HollowKubelets(shared, { nodes: group, environmentOf, onFailure: warn }));
  await kubelets.start();
  const added = (node: Stored<Node>): void => {
    const { name } = node.metadata;
    if (!isDown(node) || !kubelets.byName.has(name)) return;
    const patch = { metadata: { annotations: { [NODE_DOWN_ANNOTATION]: null } } };
    shared.client.patch(nodes, name, 'merge', patch, { signal }).catch((error: unknown) => warn(name, error));
  };
  const updated = (node: Stored<Node>, old: Stored<Node>): void => {
    const { name } = node.metadata;
    const kubelet = kubelets.byName.get(name);
    if (kubelet === undefined || isDown(node) === isDown(old)) return;
    (isDown(node) ? kubelet.stop() : kubelet.start()).catch((error: unknown) => warn(name, error));
  };
  shared.nodes.addHandlers({ added, updated });
  if (health !== undefined) await stack.use(new HealthServer({ ...health, registry, logger })).start();
  logger.info({ nodes: group.length }, 'hollow nodes started');
  return stack.move();
}
