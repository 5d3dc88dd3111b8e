/**
 * Runs the naru command in a user namespace, where the user is root: in a new one, or in that of a running cluster. There is no PID
 * namespace, so PIDs and the control socket are valid outside.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { removeTree, withSystemPath } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { commandFile } from '../../base/installation.ts';
import { onEachSignal } from '../../base/stop-signals.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { mainAddress } from '../../host/host-addresses.ts';
import { loopbackPorts } from '../../host/registries/registry-hosts.ts';
import { slirp } from '../../spec/address-ranges.ts';
import { portOffsets } from '../../spec/ports.ts';
import type { NamespacedCluster, UserNamespaces } from '../place.ts';
import { inDelegatedScope, type CgroupSource } from '../../host/delegated-cgroup.ts';
import { findClusterProcesses, killProcesses, markerOf, namespaceOf } from './namespace-processes.ts';

export const stateDirOf = (dataDir: string): string => join(dataDir, 'rootlesskit-state');

/** The ports that must answer as soon as the cluster is ready. `PortPublisher` publishes all others. */
export function fixedPorts({ options, members }: NamespacedCluster): ReturnType<UserNamespaces['ports']> {
  const at = (name: string, offset: number) => ({ name, port: options.portBase + offset });
  return [
    at('the API server', portOffsets.apiserver),
    at('the ingress', portOffsets.ingressHttp),
    at('the ingress', portOffsets.ingressHttps),
    at('the dashboard', portOffsets.dashboard),
    ...members.map(({ name, clientUrl }) => ({ name, port: Number(new URL(clientUrl).port) })),
  ];
}

/** Creates RootlessKit's state directory. @returns the words to put before the supervisor's command line */
export async function prepareLauncher(
  cluster: NamespacedCluster,
  cgroups: CgroupSource,
  env: NodeJS.ProcessEnv,
): Promise<readonly string[]> {
  const { dataDir, registries = {} } = cluster.options;
  const stateDir = stateDirOf(dataDir);
  // Fails if the directory exists: RootlessKit would delete its contents.
  await mkdir(stateDir, { mode: 0o700 }).catch((cause: Error) => {
    throw new RefusedError(`failed to create RootlessKit's state directory: ${cause.message}`, { cause });
  });
  return [
    'env',
    markerOf(dataDir, 'rootlesskit'),
    `PATH=${withSystemPath(env)['PATH']}`,
    `NARU_HOST_LOOPBACK=${slirp.host}`,
    `NARU_HOST_ADDRESS=${mainAddress() ?? ''}`,
    ...(cgroups === 'systemd' ? inDelegatedScope : []),
    'rootlesskit',
    `--state-dir=${stateDir}`,
    '--net=slirp4netns',
    ...(loopbackPorts(registries).length === 0 ? ['--disable-host-loopback'] : []),
    '--port-driver=builtin',
    ...fixedPorts(cluster).map(({ port }) => `--publish=${LOOPBACK}:${port}:${port}/tcp`),
    '--propagation=rslave',
    // Pods with hostNetwork or hostIPC join these namespaces. They may not join the host's.
    '--utsns',
    '--ipcns',
    ...(cgroups === 'none' ? [] : ['--cgroupns']),
    ...['/etc', '/run', '/var/lib', '/var/log'].map((each) => `--copy-up=${each}`),
    'env',
    markerOf(dataDir, 'node'),
  ];
}

/** Runs `naru ARGS…` after `launcher`, and forwards the signals that this process receives. @returns the exit status */
export async function runLaunched(
  launcher: readonly string[],
  args: readonly string[],
  context: CommandContext,
): Promise<number> {
  const { env, cwd } = context;
  const [program = '', ...rest] = [...launcher, process.execPath, commandFile, ...args];
  // In a new session, because Ctrl-C would otherwise stop slirp4netns before the pods have terminated.
  const child = spawn(program, rest, {
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
    env: withSystemPath(env),
    cwd,
  });
  onEachSignal(context, () => child.kill('SIGTERM'));
  const [code] = (await once(child, 'exit')) as [number | null];
  return code ?? 1;
}

/** Runs `naru reset` where it may delete the files of images and volumes, which belong to the user's subordinate IDs. */
export async function resetInUserNamespace(
  { deletesVolumes }: { readonly deletesVolumes: boolean },
  context: CommandContext,
): Promise<void> {
  const { dataDir } = context;
  const status = await runLaunched(
    ['rootlesskit', 'env', markerOf(dataDir, 'node')],
    ['reset', `--volumes=${deletesVolumes}`, `--data-dir=${dataDir}`],
    context,
  );
  if (status !== 0) throw new Error('failed to delete the files in a user namespace; root can delete them too');
}

/**
 * Ends a cluster's namespaces after its supervisor has exited. If that was killed, the pods first terminate gracefully.
 * @returns an error message for each remaining process; undefined if there was none to stop
 */
export async function stopNamespaces(
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  const { dataDir } = context;
  const found = await findClusterProcesses(dataDir);
  // The oldest process is a member of the control plane, if one is left, and so not in a node's network namespace.
  const pid = found.find(({ kind }) => kind === 'node')?.pid;
  if (pid !== undefined) {
    if (process.getuid?.() === 0) return ['the cluster runs without root: stop it as the user who started it'];
    const namespaces = ['user', 'mnt', 'net', 'uts', 'ipc', 'cgroup']
      .filter((type) => namespaceOf(pid, type) !== namespaceOf(process.pid, type))
      .map((type) => (type === 'mnt' ? '--mount' : `--${type}`));
    const enter = ['nsenter', `--target=${pid}`, ...namespaces, '--preserve-credentials'];
    const launcher = [...enter, 'env', markerOf(dataDir, 'node')];
    const grace = graceMs === undefined ? [] : [`--grace-period=${graceMs}ms`];
    await runLaunched(launcher, ['down', `--data-dir=${dataDir}`, ...grace], context);
  }
  // The mounts, interfaces and firewall rules disappear with the last process.
  const errors = await killProcesses([...found, ...(await findClusterProcesses(dataDir))]);
  await removeTree(stateDirOf(dataDir));
  return found.length === 0 ? undefined : [...new Set(errors)];
}
