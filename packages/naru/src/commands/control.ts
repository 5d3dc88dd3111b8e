import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseFlags, UsageError, type FlagTable } from '@naru/component';
import { mountsBelow, unmountBelow } from '@naru/node';
import { NotRunningError, RefusedError } from '../base/errors.ts';
import { followStopLimits } from '../base/stop-limits.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { SECOND_CTRL_C, stopLeftovers } from '../daemon/supervise.ts';
import { releaseMachine } from '../host/container-machine.ts';
import { releaseJoinedMachine } from '../host/host-machine.ts';
import { isInNamespaces } from '../host/rootless/namespace-processes.ts';
import { isOutsideNamespaces } from '../host/rootless/rootless-options.ts';
import { stopNamespaces } from '../host/rootless/rootlesskit.ts';
import { findUnit } from '../host/systemd/installed-unit.ts';
import { componentCommand } from '../process/component-command.ts';
import { processStartTime } from '../process/process-table.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { HostNode } from '../spec/host-node.ts';
import { describeJoinedNode } from '../spec/joined-node.ts';
import { describeCluster, type ProcessSpec } from '../spec/topology.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { refuseCompose } from '../state/find-cluster.ts';
import { lastGoodJoinOptions, lastGoodOptions } from '../state/saved-options.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import type { ControlAction } from '../supervisor/control-server.ts';
import { lockDataDir } from '../supervisor/data-dir-lock.ts';
import { dataDirFlag, parseWords, splitArguments, type Command } from './command.ts';

/** How long to wait for the supervisor to exit after its child processes have exited. */
const EXIT_TIMEOUT_MS = 120_000;
const POLL_MS = 50;
/** The pod grace period used by `naru reset`. */
const SHORT_GRACE_MS = 2000;
/** After this long, `naru down` prints a hint on how to shorten the shutdown. */
const HINT_MS = 6000;

const downFlags = {
  ...dataDirFlag,
  'grace-period': {
    type: 'duration',
    min: 0,
    description: "Maximum time for pods to terminate; 0 kills them immediately. (default each pod's own grace period)",
  },
} as const satisfies FlagTable;

/** Requests a shutdown and waits for the supervisor's process to exit. @returns the shutdown errors */
async function stopSupervisor(
  client: ControlClient,
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[]> {
  const { supervisorPid } = await client.status();
  const startTime = await processStartTime(supervisorPid);
  followStopLimits(context, (ms) => void client.stop(ms).catch(() => undefined));
  const errors = await client.stopAndFollow(graceMs, context.print);
  const deadline = performance.now() + EXIT_TIMEOUT_MS;
  if (startTime === undefined) return errors;
  while ((await processStartTime(supervisorPid)) === startTime) {
    if (performance.now() > deadline)
      throw new Error(`timed out waiting for the supervisor (pid ${supervisorPid}) to exit`);
    await delay(POLL_MS);
  }
  return errors;
}

/** Stops the data directory's systemd unit, which would otherwise restart a supervisor that failed. @returns whether it was active */
export async function stopUnit(dataDir: string, { env, remark }: CommandContext): Promise<boolean> {
  try {
    return (await (await findUnit(dataDir, env))?.stop()) === true;
  } catch (error) {
    remark(`warning: ${(error as Error).message}`);
    return false;
  }
}

interface Installation {
  readonly processes: readonly ProcessSpec[];
  readonly release: () => Promise<boolean>;
  /** Set if the host itself is a node. */
  readonly hostNode?: HostNode;
}

async function ofHostNode(
  hostNode: HostNode,
  processes: readonly ProcessSpec[],
  print: CommandContext['print'],
): Promise<Installation> {
  const kubeProxy = (await componentCommand(print))('kube-proxy');
  return { hostNode, processes, release: async () => await releaseJoinedMachine(hostNode, kubeProxy) };
}

/**
 * Returns the processes of the cluster or joined node in a data directory, and a function that releases its host resources.
 * Undefined if the directory holds neither.
 */
export async function findInstallation(dataDir: string, { print }: CommandContext): Promise<Installation | undefined> {
  const joined = await lastGoodJoinOptions(dataDir);
  if (joined !== undefined) {
    const node = describeJoinedNode(joined);
    return await ofHostNode(node, node.processes, print);
  }
  const options = await lastGoodOptions(dataDir);
  if (options === undefined) {
    // If the options file is unreadable, only the process table identifies the processes.
    const isDamaged = [files.cluster, files.joinedNode].some((each) => existsSync(join(dataDir, each)));
    return isDamaged ? { processes: [], release: async () => await Promise.resolve(false) } : undefined;
  }
  const { processes, containers, hostNode } = describeCluster(options);
  if (hostNode !== undefined) return await ofHostNode(hostNode, processes, print);
  return { processes, release: async () => containers !== undefined && (await releaseMachine(containers, options)) };
}

/** The directories under which the kubelets in `processes` mount volumes. */
function volumeDirectories(processes: readonly ProcessSpec[]): readonly string[] {
  return processes.flatMap(({ role, args }) => {
    const root = args.findLast((each) => each.startsWith('--root-dir='))?.slice('--root-dir='.length);
    return role !== 'kubelet' || root === undefined ? [] : [join(root, 'pods'), join(root, 'plugins', 'kubernetes.io')];
  });
}

/**
 * Stops everything that runs from a data directory, even if its supervisor was killed or an earlier shutdown failed.
 * @returns an error message for each remaining process or mount; undefined if there was nothing to stop
 */
async function stopInstallation(
  dataDir: string,
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  const client = new ControlClient(dataDir);
  // In the namespaces of a cluster without root, the command that started this one holds the lock.
  const tryLock = async (): Promise<AsyncDisposable | undefined> =>
    isInNamespaces(context.env) || !existsSync(dataDir) ? new AsyncDisposableStack() : await lockDataDir(dataDir);
  await using first = await tryLock();
  const ofSupervisor = first === undefined ? await stopSupervisor(client, graceMs, context) : undefined;
  const wasUnitActive = await stopUnit(dataDir, context);
  await using second = first === undefined ? await tryLock() : undefined;
  // Another command has started the cluster again, or is cleaning up.
  if ((first ?? second) === undefined) return ofSupervisor;
  if (isOutsideNamespaces(await lastGoodOptions(dataDir), context.env)) {
    const ofNamespaces = await stopNamespaces(dataDir, graceMs, context);
    return ofNamespaces === undefined ? ofSupervisor : [...(ofSupervisor ?? []), ...ofNamespaces];
  }
  if (ofSupervisor !== undefined && ofSupervisor.length > 0) return ofSupervisor;
  const installation = await findInstallation(dataDir, context);
  if (installation === undefined) return ofSupervisor;
  const { processes, release } = installation;
  const ofPods = ofSupervisor ?? (await stopLeftovers({ dataDir, processes, graceMs }, context));
  const mounted = volumeDirectories(processes).filter((each) => mountsBelow(each).length > 0);
  try {
    // Release even after a clean shutdown: the supervisor cannot report a failure of this last step.
    const hasReleased = await release();
    if (ofPods !== undefined) return ofPods;
    // If this data directory is a copy, a kubelet root directory outside it may still be in use by the original cluster.
    const own = mounted.filter((each) => hasReleased || each.startsWith(`${dataDir}/`));
    for (const each of own) unmountBelow(each);
    return wasUnitActive || hasReleased || own.length > 0 ? [] : undefined;
  } catch (error) {
    return [...(ofPods ?? []), (error as Error).message.trim()];
  }
}

/**
 * Stops everything for `naru reset`, with a short pod grace period, and prints failures to stderr.
 * @returns whether there was anything to stop
 */
export async function stopAll(dataDir: string, context: CommandContext): Promise<boolean> {
  const errors = await stopInstallation(dataDir, SHORT_GRACE_MS, { ...context, print: () => undefined });
  for (const error of errors ?? []) context.remark(error);
  return errors !== undefined;
}

export const downCommand: Command = {
  summary: 'Stop a cluster or a joined node, and keep its data',
  details: `Pods are terminated gracefully before the control plane stops. The Pod objects are kept: at the next start,
containers restart according to their restartPolicy.

To shorten a shutdown in progress, run this command again with --grace-period.`,
  usage: 'naru down [flags]',
  flags: downFlags,
  stopsPods: true,
  async run(context) {
    const { words, flags } = splitArguments(context.argv);
    if (words.length > 0) throw new UsageError(`usage: ${this.usage}`);
    const values = parseFlags(downFlags, flags);
    const dataDir = resolve(context.cwd, values['data-dir']);
    await refuseCompose(dataDir, 'run `docker compose down`');
    if (isInNamespaces(context.env)) {
      // `stopNamespaces` runs this command, removes whatever it leaves, and reports the outcome.
      for (const error of (await stopInstallation(dataDir, values['grace-period'], context)) ?? [])
        context.remark(error);
      return 0;
    }
    context.signal.addEventListener('abort', () => context.remark(SECOND_CTRL_C));
    const full = await describeFullDisk(dataDir);
    if (full !== undefined) context.remark(full);
    const shorter = commandLine('down --grace-period 5s', dataDir, context);
    const hint = setTimeout(() => context.remark(`to shorten the wait: ${shorter}`), HINT_MS);
    if (values['grace-period'] !== undefined) clearTimeout(hint);
    const errors = await stopInstallation(dataDir, values['grace-period'], context).finally(() => clearTimeout(hint));
    if (errors === undefined) throw new NotRunningError(`no cluster is running in ${dataDir}`);
    if (errors.length > 0) {
      const again = commandLine('down', dataDir, context);
      throw new RefusedError(
        `failed to stop the cluster completely:\n  ${errors.join('\n  ')}\nFix the cause and run \`${again}\` again.`,
      );
    }
    context.print('stopped');
    return 0;
  },
};

const NAME_FORMS = `NAME is one of:
  PROCESS    A process listed by \`naru status\`, such as kv-2, apiserver-1 or scheduler
  NODE       A node, such as node-2: its kubelet, its kube-proxy and, on a container node, its containerd
  kv-leader  The store member that is currently the leader
  compact    The shared process of a compact cluster. A single component in it can only be restarted`;

function actionCommand(
  action: ControlAction,
  { summary, details, done }: { readonly summary: string; readonly details: string; readonly done: string },
): Command {
  return {
    summary,
    details: `${details}\n\n${NAME_FORMS}`,
    usage: `naru ${action} NAME [flags]`,
    flags: dataDirFlag,
    async run(context) {
      const { dataDir, words } = parseWords(context, 1, this.usage);
      await refuseCompose(dataDir, `run \`docker compose ${action === 'resume' ? 'unpause' : action} SERVICE\``);
      const names = await new ControlClient(dataDir).act(action, words[0] ?? '');
      context.print(names.length === 0 ? 'nothing to do' : `${done} ${names.join(', ')}`);
      return 0;
    },
  };
}

export const killCommand = actionCommand('kill', {
  summary: 'Kill a process or a node with SIGKILL',
  details: 'It stays down until `naru restart`. Killing a node also kills its pods.',
  done: 'killed',
});
export const pauseCommand = actionCommand('pause', {
  summary: 'Pause a process or a node with SIGSTOP',
  details: 'It stays paused until `naru resume`. The pods of a paused node keep running.',
  done: 'paused',
});
export const resumeCommand = actionCommand('resume', {
  summary: 'Resume a paused process or node with SIGCONT',
  details: 'Processes that are not paused are not affected.',
  done: 'resumed',
});
export const restartCommand = actionCommand('restart', {
  summary: 'Restart a process or a node',
  details: 'A running process is stopped gracefully first. A killed process is started again.',
  done: 'restarted',
});
