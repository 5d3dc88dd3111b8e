import { writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { Pod } from '@naru/api';
import { eventually, runProgram } from '@naru/testkit';
import { builtInImages } from '../../packages/naru/src/host/images/built-in-images.ts';
import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { pauseImageName } from '../../packages/naru/src/spec/host-runtime.ts';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../../test/containers/busybox-image.ts';
import { upstreamProgram } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { writeKubeconfig } from '../apiserver/component-access.ts';
import { NAMESPACE } from '../apiserver/objects.ts';
import type { Side } from '../compare.ts';
import { cpuSecondsOf } from '../process-figures.ts';
import { endProgram, startProgram } from '../program.ts';

const deadline = { deadlineMs: 120_000 };
const PODS = `/api/v1/namespaces/${NAMESPACE}/pods`;

export interface ContainerNode extends AsyncDisposable {
  readonly dir: string;
  readonly kubeconfig: string;
  /** The CPU seconds used so far. */
  cpuSeconds(): Promise<{ readonly apiserver: number; readonly kubelet: number }>;
  /** Runs a shell script in a busybox pod on the machine's network. Resolves when the pod is Running. */
  runPod(name: string, script: string): Promise<void>;
}

/**
 * Starts a store, an API server, containerd and a kubelet. They use the standard paths, and their containers outlive them, so this
 * must run on a machine of `Machines`.
 */
export async function startContainerNode(
  side: Side,
  { address, busybox }: { readonly address: string; readonly busybox: string },
): Promise<ContainerNode> {
  await using stack = new AsyncDisposableStack();
  const system = stack.use(await ApiSystem.prepare(side));
  const { dir } = system;
  await system.startApiserver([`--advertise-address=${address}`, '--kubelet-preferred-address-types=InternalIP']);
  await system.createServiceAccount();
  const kubeconfig = await writeKubeconfig(system);
  const start = (command: readonly [string, ...string[]]) =>
    stack.adopt(startProgram(command, { cwd: dir }), async (program) => await endProgram(program, 'SIGTERM'));

  await writeFile(join(dir, 'containerd.toml'), containerdConfig);
  start(['containerd', '--config=containerd.toml']);
  await writeFile(join(dir, 'built-in.tar'), await builtInImages());
  await writeBusyboxImage(join(dir, 'busybox.tar'), { name: BUSYBOX_IMAGE, busybox });
  for (const archive of ['built-in.tar', 'busybox.tar'])
    await runProgram('ctr', ['--namespace=k8s.io', 'images', 'import', archive], { cwd: dir });

  const command =
    side === 'ours' ? (await componentCommand(console.error))('kubelet') : ([upstreamProgram('kubelet')] as const);
  const kubelet = start([...command, ...kubeletFlags, `--kubeconfig=${kubeconfig}`, `--node-ip=${address}`]);
  const waitFor = async (path: string, isReady: (body: string) => boolean): Promise<void> => {
    try {
      await eventually(async () => isReady(await system.call('GET', path)), deadline);
    } catch (cause) {
      throw new Error(`${path} is not ready; kubelet (${side}): ${kubelet.output()}`, { cause });
    }
  };
  await waitFor(`/api/v1/nodes/${hostname()}`, (body) => body.includes(address));

  const running = stack.move();
  return {
    dir,
    kubeconfig,
    cpuSeconds: async () => ({ apiserver: await system.cpuSeconds(), kubelet: await cpuSecondsOf(kubelet.child.pid) }),
    async runPod(name, script) {
      const containers = [{ name: 'main', image: BUSYBOX_IMAGE, command: ['sh', '-c', script] }];
      const spec = { nodeName: hostname(), hostNetwork: true, automountServiceAccountToken: false, containers };
      await system.call('POST', PODS, { metadata: { name }, spec });
      await waitFor(`${PODS}/${name}`, (body) => (JSON.parse(body) as Pod).status?.phase === 'Running');
    },
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}

const containerdConfig = `version = 2
root = "/run/containerd-root"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${pauseImageName}"
  disable_apparmor = true
  restrict_oom_score_adj = true
`;

const kubeletFlags = [
  '--container-runtime-endpoint=unix:///run/containerd/containerd.sock',
  '--root-dir=/var/lib/kubelet',
  '--tls-cert-file=apiserver.crt',
  '--tls-private-key-file=apiserver.key',
  '--client-ca-file=ca.crt',
  '--anonymous-auth=false',
  '--authorization-mode=Webhook',
  '--cgroup-driver=cgroupfs',
  '--cgroups-per-qos=false',
  '--enforce-node-allocatable=',
  '--fail-swap-on=false',
  '--eviction-hard=memory.available<10Mi',
  // A rotation would shorten the log that is read.
  '--container-log-max-size=1Gi',
];
