import { componentCommand } from '../../packages/naru/src/process/component-command.ts';
import { upstreamProgram } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { unlimitedClientFlags, writeKubeconfig } from '../apiserver/component-access.ts';
import { NAMESPACE } from '../apiserver/objects.ts';
import { secondsUntil } from '../cluster/hollow-pods.ts';
import type { NamedProcess } from '../cluster/idle.ts';
import type { Side } from '../compare.ts';
import { endProgram, startProgram, type Program } from '../program.ts';

const NODES = 2;

export interface ControlPlane extends AsyncDisposable {
  readonly kubeconfig: string;
  /** From the start of the empty store until the controllers work and the scheduler holds its Lease. */
  readonly startSeconds: number;
  /** Without the kubelets, which are the same on both sides. */
  readonly processes: readonly NamedProcess[];
}

/** Starts one store member, API server, controller manager and scheduler, and then naru's hollow kubelets. */
export async function startControlPlane(side: Side): Promise<ControlPlane> {
  const ours = await componentCommand(console.error);
  await using stack = new AsyncDisposableStack();
  const system = stack.use(await ApiSystem.prepare(side));
  const apiserverMs = await system.startApiserver();
  const kubeconfig = await writeKubeconfig(system);
  const programs: Program[] = [];
  const run = (command: readonly [string, ...string[]]): number | undefined => {
    const program = startProgram([...command, `--kubeconfig=${kubeconfig}`], { cwd: system.folder });
    programs.push(stack.adopt(program, async () => await endProgram(program, 'SIGTERM')));
    return program.child.pid;
  };
  const runComponent = (name: 'controller-manager' | 'scheduler', ...flags: readonly string[]): NamedProcess => {
    const command =
      side === 'ours' ? ours(name) : ([upstreamProgram(`kube-${name}`), ...unlimitedClientFlags] as const);
    return { name, pid: run([...command, '--secure-port=0', ...flags]) };
  };
  const waitFor = async (path: string, isReady: (body: string) => boolean = () => true): Promise<number> =>
    await secondsUntil(async () => {
      const exited = programs.find(({ child }) => child.exitCode !== null);
      if (exited !== undefined) throw new Error(`a component (${side}) exited: ${exited.output()}`);
      return await system.call('GET', path).then(isReady, () => false);
    });

  const processes = [
    { name: 'store', pid: system.storePid },
    { name: 'apiserver', pid: system.pid },
    runComponent('controller-manager', ...controllerFlags(side)),
    runComponent('scheduler'),
  ];
  const startSeconds =
    (system.storeStartMs + apiserverMs) / 1000 +
    (await waitFor(`/api/v1/namespaces/${NAMESPACE}/serviceaccounts/default`)) +
    (await waitFor('/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler'));
  for (let i = 1; i <= NODES; i++) run([...ours('kubelet'), ...kubeletFlags(i, system.folder)]);
  for (let i = 1; i <= NODES; i++)
    await waitFor(`/api/v1/nodes/node-${i}`, (node) => node.includes('"KubeletReady"') && !node.includes('"taints"'));
  const running = stack.move();
  return { kubeconfig, startSeconds, processes, [Symbol.asyncDispose]: async () => await running.disposeAsync() };
}

function controllerFlags(side: Side): readonly string[] {
  return [
    '--allocate-node-cidrs=true',
    '--cluster-cidr=127.238.0.0/15',
    '--node-cidr-mask-size=18',
    '--root-ca-file=ca.crt',
    '--service-account-private-key-file=sa.key',
    // kube-controller-manager creates this directory, by default under /usr.
    ...(side === 'theirs' ? ['--flex-volume-plugin-dir=volume-plugins'] : []),
  ];
}

function kubeletFlags(node: number, directory: string): readonly string[] {
  return [
    `--hostname-override=node-${node}`,
    `--root-dir=${directory}/node-${node}`,
    '--container-runtime=hollow',
    '--node-ip=127.0.0.1',
    '--address=127.0.0.1',
    '--port=0',
    '--healthz-bind-address=127.0.0.1:0',
    '--tls-cert-file=apiserver.crt',
    '--tls-private-key-file=apiserver.key',
    '--client-ca-file=ca.crt',
    '--eviction-hard=memory.available<100Mi',
    '--pod-logs-dir=',
    '--max-pods=5000',
  ];
}
