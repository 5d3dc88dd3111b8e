/** The samples of /metrics/cadvisor. They come from the kernel, because CRI lacks most figures and one stuck shim would block it. */
import { namespaceOf, parseTime } from '@naru/api';
import type { Clock } from '@naru/component';
import { readInterfaceCounters, sampleMachine } from '../../node/machine-stats.ts';
import type { CadvisorSample } from '../../plan/cadvisor-metrics.ts';
import { isRunning, readySandbox } from '../../plan/runtime-pod.ts';
import type { PodCgroups } from '../../pod/pod-cgroups.ts';
import type { PodWorker } from '../../pod/pod-worker.ts';
import { paced } from '../../volume/paced.ts';
import type { CgroupStats } from './cgroup-stats.ts';

const PODS_PER_TURN = 10;

type SampledPod = Pick<PodWorker, 'pod' | 'status' | 'lastRead'>;

interface Sources {
  readonly stats: CgroupStats;
  readonly cgroups: Pick<PodCgroups, 'parentOf' | 'qosPaths'>;
  readonly sandboxImage: (podSandboxId: string) => Promise<string>;
  readonly clock: Clock;
}

export async function sampleCgroups(pods: readonly SampledPod[], sources: Sources): Promise<readonly CadvisorSample[]> {
  const { cgroups, sandboxImage, clock } = sources;
  const sandbox = pods.map(({ lastRead }) => readySandbox(lastRead)).findLast(Boolean);
  const image = sandbox === undefined ? '' : await sandboxImage(sandbox.id);
  const { cpuNanoseconds, workingSetBytes, memory } = sampleMachine();
  const machine = { ...memory, cpuSeconds: cpuNanoseconds / 1e9, workingSetBytes, interfaces: readInterfaceCounters() };
  const samples: CadvisorSample[] = [
    { ...machine, labels: { id: '/' }, timestamp: clock.now() },
    ...cgroups.qosPaths.flatMap((id) => sampleCgroup({ id }, undefined, sources) ?? []),
  ];
  for await (const pod of paced(pods, PODS_PER_TURN)) samples.push(...samplePod(pod, image, sources));
  return samples;
}

function sampleCgroup<L extends { readonly id: string }>(
  labels: L,
  startedAt: number | undefined,
  { stats, clock }: Sources,
) {
  const figures = stats.read(labels.id);
  const startSeconds = Math.floor((startedAt ?? 0) / 1000) || undefined;
  return figures && { ...figures, labels, timestamp: clock.now(), startSeconds };
}

function samplePod(
  { pod, status, lastRead }: SampledPod,
  sandboxImage: string,
  sources: Sources,
): readonly CadvisorSample[] {
  const { stats, cgroups } = sources;
  const parent = cgroups.parentOf(pod);
  const children = stats.children(parent);
  const ofPod = { namespace: namespaceOf(pod), pod: pod.metadata.name };
  const sampleChild = (name: string, container: string, image: string, startedAt: number) => {
    // Runtimes name the cgroup ID, PREFIX-ID or PREFIX-ID.scope. CRI-O adds one for the container's monitor.
    const child = children.find((each) => each.includes(name) && !each.startsWith('crio-conmon-'));
    if (child === undefined) return undefined;
    return sampleCgroup({ ...ofPod, id: `${parent}/${child}`, name, container, image }, startedAt, sources);
  };
  const sandbox = readySandbox(lastRead);
  const samples = [
    sandbox && sampleChild(sandbox.id, '', sandboxImage, sandbox.createdAt),
    sampleCgroup({ ...ofPod, id: parent }, parseTime(status.startTime), sources),
    ...lastRead.containers
      .filter(isRunning)
      .map(({ id, metadata, image, startedAt }) => sampleChild(id, metadata.name, image, startedAt)),
  ].filter((each) => each !== undefined);
  // The network is reported once, on the sandbox if that has a cgroup. CRI-O's sandboxes have no process, so a container's serves.
  const pid = samples
    .values()
    .filter(({ labels }) => labels.id !== parent)
    .map(({ labels }) => stats.processOf(labels.id))
    .find(Boolean);
  return samples.map((each, i) =>
    i === 0 && pid !== undefined ? { ...each, interfaces: readInterfaceCounters(pid) } : each,
  );
}
