/** Runs a Compose service that consists of one component. */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { addAbortListener, once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { diskBackedDir, memoryLimitBytes } from '@naru/node/machine-memory';
import { followStopLimits } from '../../base/stop-signals.ts';
import type { CommandContext } from '../../base/terminal.ts';
import {
  componentCommand,
  componentEnvironment,
  type ComponentCommand,
} from '../../host/processes/component-command.ts';
import { NodeCleanup } from '../../host/processes/node-cleanup.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { budgetArgs, memoryBudgetBytes } from '../../spec/memory-budget.ts';
import { overrideFlags, type ProcessSpec } from '../../spec/process-spec.ts';
import { prepareMember } from '../../store/member-launch.ts';
import { refuseInterruptedRestore } from '../../store/restore-members.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { KV_METRICS_PORT } from './compose-cluster.ts';
import { declareHealthCheck, HEALTH_FILE, waitForFiles } from './service-files.ts';

/** These roles connect to pods, so their containers also run a kube-proxy, as a control-plane node does. */
const withProxy: readonly ProcessSpec['role'][] = ['apiserver', 'ingress'];

/** The kube-proxy that runs in the container of this process, if any. */
export function proxyBeside({ processes }: ControlPlane, { role }: ProcessSpec): ProcessSpec | undefined {
  const proxy = withProxy.includes(role) ? processes.find(({ name }) => name === 'kube-proxy') : undefined;
  if (proxy === undefined || role !== 'ingress') return proxy;
  // A NodePort on the ingress's address would lend its NetworkPolicy identity to any client.
  return { ...proxy, args: overrideFlags(proxy.args, [`--nodeport-addresses=${LOOPBACK}/32`]) };
}

/** Declares the container's health check. @returns the extra component flags that the check needs */
async function prepareHealthCheck({ apiserverPort }: ControlPlane, spec: ProcessSpec): Promise<readonly string[]> {
  if (spec.role !== 'apiserver') {
    await declareHealthCheck(spec.role === 'kv' ? `http://${LOOPBACK}:${KV_METRICS_PORT}/health` : spec.healthUrl);
    return [];
  }
  // Replicas may share a network namespace and a port, so each also binds a loopback address of its own for the check. The check
  // uses plain HTTP, to which the TLS port responds with 400.
  const own = `127.30.${randomInt(256)}.${randomInt(1, 255)}`;
  await declareHealthCheck(`http://${own}:${apiserverPort}/`, 400);
  return [`--bind-address=${own}`];
}

/** The whole cluster must fit on the host, and this process in its container. */
export function memoryFlags(
  { processes }: ControlPlane,
  spec: ProcessSpec,
  { hostBytes, containerBytes }: { readonly hostBytes: number; readonly containerBytes: number },
  diskDir?: string,
): readonly string[] {
  // The Compose files run two replicas of the API server.
  const all = [...processes, ...processes.filter(({ role }) => role === 'apiserver')];
  const budgetBytes = Math.min(memoryBudgetBytes(all, hostBytes), memoryBudgetBytes([spec], containerBytes));
  return budgetArgs(spec, budgetBytes, diskDir);
}

/** Waits until a store member may start. @returns its arguments, or undefined if the signal aborted first */
async function memberArgs(
  controlPlane: ControlPlane,
  spec: ProcessSpec,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  refuseInterruptedRestore(controlPlane);
  const { signal } = context;
  const onWait = (): void => context.print(`${spec.name} has no data, but the cluster exists; waiting to be replaced`);
  try {
    return await prepareMember(spec, new StoreRecord(controlPlane), {
      signal,
      onWait,
    });
  } catch (error) {
    if (signal.aborted) return undefined;
    throw error;
  }
}

/**
 * Waits for the files from the `pki` service, then execs the component. A kubelet runs as a child process instead. `flags`
 * are added to its own.
 */
export async function runComponent(
  controlPlane: ControlPlane,
  spec: ProcessSpec,
  flags: readonly string[],
  context: CommandContext,
): Promise<number> {
  const proxy = proxyBeside(controlPlane, spec);
  const values = [...spec.args, ...(proxy?.args ?? [])].map((each) => each.slice(each.indexOf('=') + 1));
  const needed = values.filter((each) => each.startsWith(`${controlPlane.pki}/`));
  const healthFlags = await prepareHealthCheck(controlPlane, spec);
  if (!(await waitForFiles(needed, context))) return 0;
  const given = [
    ...spec.args,
    ...healthFlags,
    ...memoryFlags(
      controlPlane,
      { ...spec, args: [...spec.args, ...flags] },
      { hostBytes: totalmem(), containerBytes: memoryLimitBytes() },
      diskBackedDir('/tmp'),
    ),
    ...flags,
  ];
  const args = spec.role === 'kv' ? await memberArgs(controlPlane, { ...spec, args: given }, context) : given;
  if (args === undefined) return 0;
  const command = await componentCommand(context.print);
  if (spec.role === 'kubelet') return await runKubelet({ ...spec, args }, command, context);
  const env = componentEnvironment(context.env);
  if (proxy !== undefined) {
    const loop = ['-c', 'while :; do "$@"; sleep 1; done', 'sh'];
    spawn('sh', [...loop, ...command(proxy.package), ...proxy.args, '--log-level=warn'], { env, stdio: 'inherit' });
  }
  return replaceProcess([...command(spec.package), ...args], env);
}

/** Keeps the container of a disabled add-on idle. Compose would restart one that exits, and `up --wait` would fail. */
export async function runDisabled(name: string, { print }: CommandContext): Promise<number> {
  print(`${name} is disabled by NARU_DISABLE`);
  await writeFile(HEALTH_FILE, 'disabled\n');
  return replaceProcess(['/bin/sh', '-c', 'trap "exit 0" TERM INT; sleep infinity & wait'], process.env);
}

function replaceProcess(argv: readonly [string, ...string[]], env: NodeJS.ProcessEnv): never {
  if (process.execve === undefined) throw new Error('Compose services require Linux');
  return process.execve(argv[0], argv, env);
}

/** The pods of the process runtime die with the kubelet's container, so they are stopped gracefully first. @returns the exit status */
async function runKubelet(spec: ProcessSpec, command: ComponentCommand, context: CommandContext): Promise<number> {
  const { signal, print } = context;
  const env = componentEnvironment(context.env);
  const cleanup = new NodeCleanup({ command, env, print });
  followStopLimits(context, (graceMs) => cleanup.shorten(graceMs));
  if (signal.aborted) return 0;
  const [program, ...first] = command(spec.package);
  const kubelet = spawn(program, [...first, ...spec.args], { env, stdio: 'inherit' });
  addAbortListener(signal, () => kubelet.kill('SIGTERM'));
  const [code] = (await once(kubelet, 'exit')) as [number | null];
  // After a crash, skip the cleanup so that the engine restarts the container immediately.
  if (!signal.aborted) return code ?? 1;
  const errors = await cleanup.run(spec);
  for (const error of errors) context.remark(error);
  return errors.length === 0 ? 0 : 1;
}
