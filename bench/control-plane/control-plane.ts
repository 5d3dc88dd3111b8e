import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { upstreamProgram } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { unlimitedClientFlags, writeKubeconfig } from '../apiserver/component-access.ts';
import { NAMESPACE } from '../apiserver/objects.ts';
import { secondsUntil } from '../cluster/hollow-pods.ts';
import type { NamedProcess } from '../cluster/idle.ts';
import type { Side } from '../compare.ts';
import { endProgram, startProgram, type Program } from '../program.ts';

export interface Layout {
  readonly storeMembers: number;
  readonly clusterCidr: string;
  readonly nodeCidrMaskSize: number;
}

const NODES = 2;
const twoLargeNodes: Layout = { storeMembers: 1, clusterCidr: '127.238.0.0/15', nodeCidrMaskSize: 18 };

export interface ControlPlane extends AsyncDisposable {
  readonly system: ApiSystem;
  readonly kubeconfig: string;
  /** From the start of the empty store until the controllers work and the scheduler holds its Lease. */
  readonly startSeconds: number;
  /** Without the kubelets, which are the same on both sides. */
  readonly processes: readonly NamedProcess[];
  /** Starts naru's hollow kubelet, with `name` as its root directory. @returns its process ID */
  startKubelet(name: string, flags: readonly string[]): number | undefined;
  /** @throws Error if the controller manager, the scheduler or a kubelet has exited */
  checkRunning(): void;
  /** Polls a path until it exists and its body is accepted. @returns how long that took, in seconds */
  waitFor(path: string, isReady?: (body: string) => boolean): Promise<number>;
}

/** Starts a control plane with one store member, and then two hollow kubelets. */
export async function startControlPlane(side: Side): Promise<ControlPlane> {
  await using stack = new AsyncDisposableStack();
  const plane = stack.use(await startWithoutNodes(side, twoLargeNodes));
  const nodes = Array.from({ length: NODES }, (_, i) => `node-${i + 1}`);
  for (const node of nodes) plane.startKubelet(node, [`--hostname-override=${node}`, '--max-pods=5000']);
  for (const node of nodes)
    await plane.waitFor(
      `/api/v1/nodes/${node}`,
      (body) => body.includes('"KubeletReady"') && !body.includes('"taints"'),
    );
  stack.move();
  return plane;
}

/** Starts a store, an API server, a controller manager and a scheduler. */
export async function startWithoutNodes(side: Side, layout: Layout): Promise<ControlPlane> {
  const ours = await componentCommand(console.error);
  await using stack = new AsyncDisposableStack();
  const system = stack.use(await ApiSystem.prepare(side, layout.storeMembers));
  const apiserverMs = await system.startApiserver();
  const kubeconfig = await writeKubeconfig(system);
  const programs = new Map<string, Program>();
  stack.defer(async () => {
    for (const program of [...programs.values()].toReversed()) await endProgram(program, 'SIGTERM');
  });
  const run = (name: string, command: readonly [string, ...string[]]): number | undefined => {
    const program = startProgram([...command, `--kubeconfig=${kubeconfig}`], { cwd: system.dir });
    programs.set(name, program);
    return program.child.pid;
  };
  const runComponent = (name: 'controller-manager' | 'scheduler', ...flags: readonly string[]): NamedProcess => {
    const command =
      side === 'ours' ? ours(name) : ([upstreamProgram(`kube-${name}`), ...unlimitedClientFlags] as const);
    return { name, pid: run(name, [...command, '--secure-port=0', ...flags]) };
  };
  const checkRunning = (): void => {
    for (const [name, { child, output }] of programs)
      if (child.exitCode !== null || child.signalCode !== null)
        throw new Error(`${name} (${side}) exited: ${output()}`);
  };
  const waitFor = async (path: string, isReady: (body: string) => boolean = () => true): Promise<number> =>
    await secondsUntil(async () => {
      checkRunning();
      return await system.call('GET', path).then(isReady, () => false);
    });

  const processes = [
    ...system.store.members.map(({ child }) => ({ name: 'store', pid: child?.pid })),
    { name: 'apiserver', pid: system.pid },
    runComponent('controller-manager', ...controllerFlags(side, layout)),
    runComponent('scheduler'),
  ];
  const startSeconds =
    (system.storeStartMs + apiserverMs) / 1000 +
    (await waitFor(`/api/v1/namespaces/${NAMESPACE}/serviceaccounts/default`)) +
    (await waitFor('/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler'));
  const running = stack.move();
  return {
    system,
    kubeconfig,
    startSeconds,
    processes,
    startKubelet: (name, flags) => run(name, [...ours('kubelet'), ...kubeletFlags(`${system.dir}/${name}`), ...flags]),
    checkRunning,
    waitFor,
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}

function controllerFlags(side: Side, { clusterCidr, nodeCidrMaskSize }: Layout): readonly string[] {
  return [
    '--allocate-node-cidrs=true',
    `--cluster-cidr=${clusterCidr}`,
    `--node-cidr-mask-size=${nodeCidrMaskSize}`,
    '--root-ca-file=ca.crt',
    '--service-account-private-key-file=sa.key',
    // kube-controller-manager creates this directory, by default under /usr.
    ...(side === 'theirs' ? ['--flex-volume-plugin-dir=volume-plugins'] : []),
  ];
}

function kubeletFlags(rootDir: string): readonly string[] {
  return [
    `--root-dir=${rootDir}`,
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
  ];
}
