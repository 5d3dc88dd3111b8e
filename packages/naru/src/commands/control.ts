import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { resolveOptions } from '../cluster-file.ts';
import { NotRunningError } from '../errors.ts';
import { refuseCompose } from '../find-cluster.ts';
import { describeJoinedNode } from '../joining/joined-node.ts';
import { readJoinOptions } from '../joining/node-file.ts';
import { releaseMachine } from '../machine/container-machine.ts';
import { releaseJoinedMachine } from '../machine/joined-machine.ts';
import { componentCommand } from '../supervisor/component-command.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import type { ControlAction } from '../supervisor/control-server.ts';
import { processStartTime } from '../supervisor/process-table.ts';
import { describeCluster, files, type ProcessSpec } from '../topology.ts';
import { dataDirFlag, parseWords, type Command, type CommandContext } from './command.ts';
import { endLeftovers } from './supervise.ts';

const DOWN_TIMEOUT_MS = 120_000;
const POLL_MS = 50;

/** Asks the supervisor to stop and waits until its process is gone. */
async function stopSupervisor(client: ControlClient): Promise<void> {
  const { supervisorPid } = await client.status();
  const startTime = await processStartTime(supervisorPid);
  await client.stop();
  const deadline = performance.now() + DOWN_TIMEOUT_MS;
  while ((await processStartTime(supervisorPid)) === startTime) {
    if (performance.now() > deadline) throw new Error(`the supervisor (pid ${supervisorPid}) does not stop`);
    await delay(POLL_MS);
  }
}

/** What a data dir holds, and how this machine gets back what it has taken of it; undefined: nothing. */
export async function findInstallation(
  dataDir: string,
  { print }: CommandContext,
): Promise<{ readonly processes: readonly ProcessSpec[]; readonly release: () => Promise<void> } | undefined> {
  const joined = await readJoinOptions(dataDir);
  if (joined !== undefined) {
    const node = describeJoinedNode(joined);
    const kubeProxy = (await componentCommand(print))('kube-proxy');
    return { processes: node.processes, release: async () => await releaseJoinedMachine(node, kubeProxy) };
  }
  if (!existsSync(join(dataDir, files.cluster))) return undefined;
  const { processes, containers } = describeCluster(await resolveOptions(dataDir, {}));
  return { processes, release: async () => (containers === undefined ? undefined : await releaseMachine(containers)) };
}

/** Stops what runs on a data dir, also where its supervisor was killed. @returns whether anything ran */
export async function stopAll(dataDir: string, context: CommandContext): Promise<boolean> {
  const client = new ControlClient(dataDir);
  if (await client.isRunning()) {
    await stopSupervisor(client);
    return true;
  }
  const installation = await findInstallation(dataDir, context);
  if (installation === undefined) return false;
  const { processes, release } = installation;
  const leftovers = await endLeftovers({ dataDir, processes }, context);
  if (leftovers.length > 0) await release();
  return leftovers.length > 0;
}

export const downCommand: Command = {
  summary: 'stop the cluster, or the node that has joined one; its data stays',
  usage: 'naru down [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    await refuseCompose(dataDir, 'run `docker compose down`');
    if (!(await stopAll(dataDir, context))) throw new NotRunningError(`no cluster runs on ${dataDir}`);
    context.print('stopped');
    return 0;
  },
};

function actionCommand(action: ControlAction, summary: string, done: string): Command {
  return {
    summary,
    usage: `naru ${action} NAME [--data-dir D]`,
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

export const killCommand = actionCommand(
  'kill',
  'SIGKILL a process, kv-leader or a whole node; it stays dead',
  'killed',
);
export const pauseCommand = actionCommand('pause', 'SIGSTOP a process or a node', 'paused');
export const resumeCommand = actionCommand('resume', 'SIGCONT what was paused', 'resumed');
export const restartCommand = actionCommand('restart', 'stop it if it runs, and start it', 'restarted');
