import { UsageError } from '@naru/component';
import type { HostContext } from '../base/terminal.ts';
import type { Nodes } from '../spec/cluster-spec.ts';
import { hostNodeHost } from './host/host-setup.ts';
import { containerNodesHost } from './namespaces/namespace-setup.ts';
import type { NodeHost } from './node-host.ts';

/** Process and hollow nodes need nothing from the host. */
const withoutResources = (runtime: string): NodeHost => ({
  check: () => undefined,
  prepare: async () => await Promise.resolve(undefined),
  release: async () => await Promise.resolve(false),
  imageStores() {
    throw new UsageError(
      `the ${runtime} runtime does not run images; create a cluster with --runtime docker or containerd`,
    );
  },
});

export function openNodeHost(nodes: Nodes, context: HostContext): NodeHost {
  if (nodes.kind === 'containerd') return containerNodesHost(nodes, context);
  return nodes.kind === 'host' ? hostNodeHost(nodes.node, context) : withoutResources(nodes.kind);
}
