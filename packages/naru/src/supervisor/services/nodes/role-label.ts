/** Labels the Node of a control-plane machine with its role. NodeRestriction forbids the kubelet to set that label. */
import { join } from 'node:path';
import { nodes, wellKnownLabels } from '@naru/api';
import { Controller, followKubeconfig, RestClient, SharedInformer, unlessGone, type Client } from '@naru/client';
import { createLogger, systemEnvironment, type Environment } from '@naru/component';
import { until } from '@naru/component/poll';
import type { ControlPlane } from '../../../machine/machine.ts';
import { files } from '../../../spec/data-dir-layout.ts';

/** The label delays a start by at most this long. */
const WAIT_MS = 5000;

/**
 * Adds the label whenever the Node lacks it, as after its kubelet has registered it again. The value is k3s's. Manifests for kubeadm
 * select the empty one, so a value that the user has set stays. Resolves once the Node has the label, or after WAIT_MS.
 */
export async function keepRoleLabel(client: Client, name: string, environment: Environment): Promise<AsyncDisposable> {
  const label = wellKnownLabels.controlPlaneRole;
  const selection = { fieldSelector: `metadata.name=${name}`, labelSelector: `!${label}`, metadataOnly: true };
  const resources = new AsyncDisposableStack();
  // The supervisor already reports an API server that is down.
  const logger = environment.logger.child({}, { level: 'error' });
  const unlabeled = resources.use(new SharedInformer(nodes, selection, { ...environment, client, logger }));
  const controller = resources.use(
    new Controller({
      ...environment,
      name: 'role-label',
      async reconcile(_key, { signal }) {
        const node = unlabeled.get('', name);
        if (node === undefined) return;
        const metadata = { resourceVersion: node.metadata.resourceVersion, labels: { [label]: 'true' } };
        await unlessGone(client.patch(nodes, name, 'merge', { metadata }, { signal }));
      },
    }),
  );
  const enqueue = (): void => controller.queue.add(name);
  unlabeled.addHandlers({ added: enqueue, updated: enqueue });
  unlabeled.start(environment.signal);
  controller.start(environment.signal);
  await until(() => unlabeled.hasSynced && unlabeled.get('', name) === undefined, WAIT_MS);
  return resources;
}

/** Does nothing unless the machine itself is a node: the other kinds of node run no control plane. */
export async function labelOwnNode({
  nodes: own,
  options,
  server,
}: ControlPlane): Promise<AsyncDisposable | undefined> {
  if (own.identity === undefined) return undefined;
  await using cleanup = new AsyncDisposableStack();
  const { signal } = cleanup.adopt(new AbortController(), (stop) => stop.abort());
  const environment = systemEnvironment(createLogger({ name: 'naru', level: 'warn' }), signal);
  const admin = await followKubeconfig(join(options.dataDir, files.adminKubeconfig), environment);
  const client = cleanup.use(new RestClient({ ...admin, server }));
  cleanup.use(await keepRoleLabel(client, own.identity.name, environment));
  return cleanup.move();
}
