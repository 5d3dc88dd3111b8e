/** The lines that `naru up` prints when the cluster is ready, whatever its runtime. */
import { join } from 'node:path';
import { lowestBindablePort } from '@naru/node';
import { invocation, root } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { isNotifying } from '../host/systemd/notify.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { files } from '../spec/data-dir-layout.ts';
import { describeDegraded, storeCommands } from '../store/store-advice.ts';
import { dashboardLine } from './services/dashboard/host-dashboard.ts';
import type { ClusterStatus } from './supervisor.ts';

interface ReadyCluster {
  readonly dataDir: string;
  readonly server: string;
  /** How long the start took. */
  readonly seconds: number | undefined;
  /** A naru command to try. */
  readonly last: string;
}

export function exampleCommands({ dataDir, server, seconds, last }: ReadyCluster): readonly string[] {
  const pem = pathWord(join(dataDir, files.adminPem));
  const kubeconfig = join(dataDir, files.adminKubeconfig);
  return [
    `ready in ${seconds?.toFixed(1)} s. In another terminal:`,
    '',
    // Windows' own curl refuses a PEM client certificate.
    ...(process.platform === 'win32'
      ? [`  $env:KUBECONFIG = '${kubeconfig.replaceAll("'", "''")}'`, '  kubectl get nodes']
      : [`  curl --cacert ${pem} --cert ${pem} ${server}/api/v1/nodes`, `  export KUBECONFIG=${pathWord(kubeconfig)}`]),
    `  kubectl apply -f ${pathWord(join(root, 'examples', 'hello.yaml'))}`,
    `  ${last}`,
    '',
  ];
}

export function backgroundLines(context: CommandContext): readonly string[] {
  return [
    'The cluster is running in the background.',
    `  To watch the store: ${commandLine('watch', context)}`,
    `  To stop the cluster: ${commandLine('down', context)}`,
  ];
}

/** Replaces the example commands for a server, whose kubeconfig only root can read. */
export function serverText({ readySeconds }: ClusterStatus, context: CommandContext): string {
  const { SUDO_USER: user, ...env } = context.env;
  const kubeconfig = pathWord(join(context.dataDir, files.adminKubeconfig));
  const merge =
    user === undefined
      ? commandLine('kubeconfig merge', context)
      : `sudo cat ${kubeconfig} | ${invocation({ ...context, env })} kubeconfig merge /dev/stdin`;
  return [
    `ready in ${readySeconds?.toFixed(1)} s. The server starts at each boot.`,
    `  To use kubectl: ${merge}`,
    `  To see its state: ${commandLine('status', context)}`,
    `  To add a machine: ${commandLine('token create', context)}`,
  ].join('\n');
}

export function networkPluginNotice({ options, podCidr }: ControlPlane): readonly string[] {
  if (options.cni !== 'none') return [];
  return [`Nodes are NotReady until a network plugin is installed. Its pod CIDR must be ${podCidr}.`];
}

/** @param whenReady replaces the example commands */
export function printReady(
  controlPlane: ControlPlane,
  status: ClusterStatus,
  whenReady: string | undefined,
  context: CommandContext,
): void {
  const { dataDir, print } = context;
  const { members, allMembers, server } = controlPlane;
  const missing = status.processes.filter(({ role, state }) => role === 'kv' && state !== 'running');
  const names = missing.map(({ name }) => name);
  const slow = missing.filter(({ state, exit }) => state === 'starting' && exit === undefined).map(({ name }) => name);
  if (names.length > 0) print(describeDegraded(names, allMembers.length, storeCommands(controlPlane, context), slow));
  for (const line of networkPluginNotice(controlPlane)) print(line);
  // Keep the dashboard's token out of the journal, which other users may be able to read.
  if (status.dashboardUrl !== undefined && !isNotifying(context.env)) print(dashboardLine(status.dashboardUrl));
  if (whenReady !== undefined) return print(whenReady.trimEnd());
  if (isNotifying(context.env)) return print(`ready in ${status.readySeconds?.toFixed(1)} s`);
  const mayKillLeader =
    members.length > 0 && members.length === allMembers.length && controlPlane.options.compact !== true;
  const last = commandLine(mayKillLeader ? 'kill kv-leader' : 'status', context);
  const notice = [...controlPlane.nodes.notice(lowestBindablePort()), ...(controlPlane.place.notice ?? [])];
  for (const line of [...exampleCommands({ dataDir, server, seconds: status.readySeconds, last }), ...notice, ''])
    print(line);
}
