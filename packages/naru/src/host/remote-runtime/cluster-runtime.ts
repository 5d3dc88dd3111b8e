/** The parts of `naru up` for a cluster whose only node uses a runtime of the host. */
import { UsageError } from '@naru/component';
import { componentCommand } from '../../process/component-command.ts';
import { describeHostNode } from '../../spec/host-node.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import type { Topology } from '../../spec/topology.ts';
import { JoinedMachine } from '../host-machine.ts';
import { refuseOtherOwner } from '../machine-claim.ts';
import { checkHostRuntime, type HostRuntimeChoice } from './host-runtime-flags.ts';
import type { Console } from './runtime-report.ts';

/** Adds the host's runtime to the options, after checking it. @throws UsageError or RefusedError with the remedy */
export async function withHostRuntime(
  options: ClusterOptions,
  choice: HostRuntimeChoice | undefined,
  console: Console,
): Promise<ClusterOptions> {
  const { runtime, nodes, dataDir } = options;
  if (choice === undefined) {
    if (runtime === 'remote') throw new UsageError('--runtime remote requires --container-runtime-endpoint');
    return options;
  }
  if (runtime !== 'remote')
    throw new UsageError(`--container-runtime-endpoint cannot be used with --runtime ${runtime}`);
  if (nodes !== 1)
    throw new UsageError(
      `--nodes ${nodes}: with --container-runtime-endpoint, this host is the only node; add others with \`naru join\``,
    );
  const { runFolder } = describeHostNode(options);
  refuseOtherOwner({ runFolder, dataDir });
  return { ...options, hostRuntime: await checkHostRuntime(choice, runFolder, console) };
}

/** Sets up the host as the cluster's node. Undefined for a cluster with another runtime. */
export async function prepareHostNode(
  { hostNode, options: { machine } }: Topology,
  { env, print }: Console,
): Promise<JoinedMachine | undefined> {
  if (hostNode === undefined) return undefined;
  const kubeProxy = (await componentCommand(print))('kube-proxy');
  const gateway = machine?.nodeGateway;
  // A machine that has replaced the first one may have its address.
  const route = gateway === undefined || gateway === machine?.address ? {} : { gateway };
  return await JoinedMachine.prepare(hostNode, { ...route, kubeProxy, env, print });
}
