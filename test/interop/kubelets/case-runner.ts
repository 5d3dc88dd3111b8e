// Runs cases on one node and describes what happens, in text that does not depend on the node.
import { execFile, execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, chmod } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { parseQuantity, type CoreEvent, type Node, type PersistentVolumeClaim, type Pod } from '@naru/api';
import { mountsAt } from '@naru/node';
import { eventually } from '@naru/testkit';
import { shellFunctions, type KubeletCase, type Outcome, type Step } from './kubelet-case.ts';
import { nodeNames, type KubeletCluster } from './kubelet-cluster.ts';

/** For one step. All pods of both nodes start at once. */
const deadline = { deadlineMs: Number(process.env['STEP_MS'] ?? 180_000) };
/** How long the waiting cases share one list of pods and events. */
const SNAPSHOT_MS = 700;
const PAGE_KIB = Number(execFileSync('getconf', ['PAGESIZE'], { encoding: 'utf8' })) / 1024;

interface Snapshot {
  readonly pods: readonly Pod[];
  readonly events: readonly CoreEvent[];
}

interface Run {
  readonly host: string;
  /** The uids of the case's pods, by name. */
  readonly pods: Map<string, string>;
}

type StepWith<Key extends string> = Extract<Step, Readonly<Record<Key, string>>>;

export class CaseRunner {
  readonly #cluster: KubeletCluster;
  readonly #node: string;
  readonly #namespace: string;
  /** The paths of the ConfigMaps and Secrets that exist. */
  readonly #created = new Set<string>();
  #snapshot: { readonly atMs: number; readonly value: Promise<Snapshot> } | undefined;

  constructor(cluster: KubeletCluster, node: string) {
    this.#cluster = cluster;
    this.#node = node;
    this.#namespace = `/api/v1/namespaces/${node}`;
  }

  /** What the steps observe. A step that fails ends the text with a line that begins with `FAILED`. */
  async run({ steps, varying }: KubeletCase): Promise<string> {
    const host = await mkdtemp(join(this.#cluster.hostDirectoryOf(this.#node), 'case-'));
    await chmod(host, 0o755);
    const run: Run = { host, pods: new Map() };
    const lines: string[] = [];
    try {
      for (const step of steps) {
        const resolved =
          'observe' in step ? step : (JSON.parse(JSON.stringify(step).replaceAll('$HOST', host)) as Step);
        lines.push(...(await this.#step(resolved, run)));
      }
      await Promise.all([...run.pods.keys()].map(async (name) => await this.#delete(name, run)));
    } catch (error) {
      lines.push(`FAILED: ${String(error)}`);
    }
    const text = await this.#normalise(lines.join('\n'), host);
    return varying === undefined ? text : text.replaceAll(varying, 'VARYING');
  }

  async #step(step: Step, run: Run): Promise<readonly string[]> {
    if ('pod' in step) return await this.#pod(step, run);
    if ('events' in step) return await this.#events(step, run);
    if ('exec' in step) return await this.#exec(step);
    if ('observe' in step) return await step.observe({ cluster: this.#cluster, node: this.#node, pods: run.pods });
    if ('host' in step) {
      const { stdout } = await promisify(execFile)('sh', ['-ec', shellFunctions + step.host], { cwd: run.host });
      return linesOf(stdout).map((line) => `host: ${line}`);
    }
    if ('delete' in step) await this.#delete(step.delete, run);
    else if ('patch' in step) await this.#cluster.send('PATCH', `${this.#namespace}/pods/${step.patch}`, step.body);
    else if ('terminate' in step) await this.#terminate(step.terminate, run);
    else if ('awaitStatus' in step) await this.#pod({ pod: step.awaitStatus, until: { matches: step.matches } }, run);
    else if ('killSandbox' in step) await this.#killSandbox(step.killSandbox, run);
    else if ('claim' in step) await this.#claim(step);
    else if ('secret' in step)
      await this.#put('secrets', step.secret, { stringData: step.stringData, type: step.type }, run);
    else await this.#put('configmaps', step.configMap, { data: step.data }, run);
    return [];
  }

  async #put(resource: string, name: string, content: object, { pods }: Run): Promise<void> {
    const path = `${this.#namespace}/${resource}`;
    const object = { metadata: { name }, ...content };
    const url = `${path}/${name}`;
    await (this.#created.has(url) ? this.#cluster.send('PUT', url, object) : this.#cluster.send('POST', path, object));
    this.#created.add(url);
    // Kubernetes' kubelet updates a pod's volumes when it syncs the pod.
    const metadata = { annotations: { changed: String(performance.now()) } };
    for (const pod of pods.keys()) await this.#cluster.send('PATCH', `${this.#namespace}/pods/${pod}`, { metadata });
  }

  async #claim({ claim: name, volume }: StepWith<'claim'>): Promise<void> {
    const volumeName = `${name}-${this.#node}`;
    const { accessModes = ['ReadWriteOnce'], storageClassName = '', volumeMode, csi } = volume;
    const here = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [this.#node] }] };
    const spec = {
      capacity: { storage: '1Mi' },
      accessModes,
      nodeAffinity: { required: { nodeSelectorTerms: [here] } },
      ...volume,
      ...(csi === undefined ? {} : { csi: { ...csi, volumeHandle: `${csi.volumeHandle}-${this.#node}` } }),
    };
    await this.#cluster.send('POST', '/api/v1/persistentvolumes', { metadata: { name: volumeName }, spec });
    const claims = `${this.#namespace}/persistentvolumeclaims`;
    await this.#cluster.send('POST', claims, {
      metadata: { name },
      spec: { storageClassName, volumeMode, volumeName, accessModes, resources: { requests: { storage: '1Mi' } } },
    });
    await eventually(async () => {
      const { status } = await this.#cluster.get<PersistentVolumeClaim>(`${claims}/${name}`);
      return status?.phase === 'Bound';
    }, deadline);
  }

  async #pod({ pod: name, metadata, spec, until }: StepWith<'pod'>, run: Run): Promise<readonly string[]> {
    if (spec !== undefined) {
      const defaults = {
        restartPolicy: 'Never',
        terminationGracePeriodSeconds: 1,
        automountServiceAccountToken: false,
      };
      const pod = { metadata: { ...metadata, name }, spec: { ...defaults, ...spec, nodeName: this.#node } };
      const created = JSON.parse(await this.#cluster.send('POST', `${this.#namespace}/pods`, pod)) as Pod;
      run.pods.set(name, created.metadata.uid ?? '');
    }
    return await eventually(async () => {
      const { pods, events } = await this.#look();
      const pod = pods.find((each) => each.metadata.uid === run.pods.get(name));
      if (pod === undefined) return false;
      const failedMounts = failedMountsOf(pod, events);
      const status = [
        ...statusOf(pod),
        ...wholeStatusOf(pod),
        ...failedMounts.map((message) => `FailedMount: ${message}`),
      ];
      if (!hasReached(pod, until, { status, failedMounts: failedMounts.length }))
        throw new Error([name, ...status].join('\n'));
      const logs = await this.#logs(pod);
      const ready = logs.filter((line) => line.endsWith(': ready')).length;
      if (until === 'runs' && !hasEnded(pod) && ready < (pod.spec?.containers.length ?? 0)) return false;
      return [`pod ${name}`, ...status, ...logs];
    }, deadline);
  }

  async #events({ events: name, reasons }: StepWith<'events'>, run: Run): Promise<readonly string[]> {
    return await eventually(async () => {
      const all = (await this.#look()).events.filter(
        ({ involvedObject }) => involvedObject?.uid === run.pods.get(name),
      );
      const describe = (events: readonly CoreEvent[]): string[] =>
        events.map(
          ({ type, reason, message = '', involvedObject }) =>
            `event ${involvedObject?.fieldPath ?? 'pod'} ${type} ${reason}: ${normaliseIds(JSON.stringify(message))}`,
        );
      if (!reasons.every((reason) => all.some((each) => each.reason === reason)))
        throw new Error([name, ...describe(all)].join('\n'));
      return [...new Set(describe(all.filter(({ reason = '' }) => reasons.includes(reason))))].toSorted();
    }, deadline);
  }

  async #exec({ exec: name, container, command }: StepWith<'exec'>): Promise<readonly string[]> {
    const target = [
      `--namespace=${this.#node}`,
      name,
      ...(container === undefined ? [] : [`--container=${container}`]),
    ];
    const { stdout, stderr, code } = await this.#cluster.kubectl('exec', ...target, '--', ...command).then(
      (output) => ({ stdout: output, stderr: '', code: 0 }),
      (error: unknown) => error as { readonly stdout: string; readonly stderr: string; readonly code: number },
    );
    return [...linesOf(stdout), ...linesOf(stderr), `exit code ${code}`].map((line) => `exec: ${line}`);
  }

  async #killSandbox(name: string, run: Run): Promise<void> {
    const filter = `labels."io.kubernetes.pod.uid"==${run.pods.get(name)},labels."io.cri-containerd.kind"==sandbox`;
    const sandboxes = linesOf(await this.#cluster.ctr(this.#node, 'containers', 'list', '--quiet', filter));
    const tasks = linesOf(await this.#cluster.ctr(this.#node, 'tasks', 'list', '--quiet'));
    const id = sandboxes.find((each) => tasks.includes(each));
    if (id === undefined) throw new Error(`${name} has no running sandbox`);
    await this.#cluster.ctr(this.#node, 'tasks', 'kill', '--signal=SIGKILL', id);
  }

  async #logs({ metadata, status }: Pod): Promise<readonly string[]> {
    const lines: string[] = [];
    // Kubelets remove the containers of a deleted pod.
    if (metadata.deletionTimestamp !== undefined) return lines;
    for (const { name, state, containerID } of status?.containerStatuses ?? []) {
      if (state?.waiting !== undefined || containerID === undefined) continue;
      const log = await this.#cluster.send('GET', `${this.#namespace}/pods/${metadata.name}/log?container=${name}`);
      lines.push(...linesOf(log).map((line) => `${name}: ${line}`));
    }
    return lines;
  }

  async #terminate(name: string, run: Run): Promise<void> {
    const path = `${this.#namespace}/pods/${name}`;
    await this.#cluster.send('PATCH', path, { metadata: { finalizers: ['naru.test/observe'] } });
    await this.#cluster.send('DELETE', path);
    const directory = join(this.#cluster.rootOf(this.#node), 'pods', run.pods.get(name) ?? '');
    await eventually(async () => {
      // A kubelet sets this after its final status, unless the pod had ended. Only ours then acts, and removes the directory.
      const { deletionGracePeriodSeconds } = (await this.#cluster.get<Pod>(path)).metadata;
      return deletionGracePeriodSeconds === 0 && (this.#node === nodeNames.upstream || !existsSync(directory));
    }, deadline);
    this.#snapshot = undefined;
  }

  async #delete(name: string, run: Run): Promise<void> {
    const uid = run.pods.get(name) ?? '';
    run.pods.delete(name);
    const path = `${this.#namespace}/pods/${name}`;
    const deleted = JSON.parse(await this.#cluster.send('DELETE', path)) as Pod;
    if (deleted.metadata.finalizers !== undefined)
      await this.#cluster.send('PATCH', path, { metadata: { finalizers: null } });
    await eventually(async () => {
      if ((await this.#look()).pods.some(({ metadata }) => metadata.uid === uid)) throw new Error(`${name} remains`);
      const [mount] = mountsAt(join(this.#cluster.rootOf(this.#node), 'pods', uid));
      if (mount !== undefined) throw new Error(`${mount.path} remains mounted`);
    }, deadline);
  }

  async #look(): Promise<Snapshot> {
    const list = async <T>(resource: string): Promise<readonly T[]> =>
      (await this.#cluster.get<{ readonly items: readonly T[] }>(`${this.#namespace}/${resource}`)).items;
    const read = async (): Promise<Snapshot> => ({
      pods: await list<Pod>('pods'),
      events: await list<CoreEvent>('events'),
    });
    if (this.#snapshot === undefined || performance.now() - this.#snapshot.atMs > SNAPSHOT_MS)
      this.#snapshot = { atMs: performance.now(), value: read() };
    return await this.#snapshot.value;
  }

  async #normalise(text: string, host: string): Promise<string> {
    const { status } = await this.#cluster.get<Node>(`/api/v1/nodes/${this.#node}`);
    // The kernel rounds the size of a tmpfs up to whole pages.
    const pages = Math.ceil(parseQuantity(status?.allocatable?.['memory'] ?? '0').value() / 1024 / PAGE_KIB);
    const allocatableKiB = pages * PAGE_KIB;
    return normaliseIds(this.#node === nodeNames.upstream ? asOfToday(asWithWatches(text)) : text)
      .replaceAll(host, '$HOST')
      .replaceAll(basename(host), 'CASE')
      .replaceAll(this.#cluster.rootOf(this.#node), '$ROOT')
      .replaceAll(this.#node, 'NODE')
      .replaceAll(/kube-api-access-\w{5}/gu, 'kube-api-access')
      .replaceAll(/\b10\.\d+\.\d+\.\d+/gu, 'POD_IP')
      .replaceAll(`size=${allocatableKiB}k`, 'size=ALLOCATABLE')
      .replaceAll(/\.\.\d{4}(?:_\d\d){5}\.\d+/gu, '..TIMESTAMP')
      .replaceAll(/[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gu, 'UID');
  }
}

const linesOf = (text: string): readonly string[] => text.split('\n').filter((line) => line !== '');

/** Replaces the ids of containers, sandboxes and execs. */
const normaliseIds = (text: string): string => text.replaceAll(/(?<![\da-f]|sha256:)[\da-f]{64}(?![\da-f])/gu, 'ID');

/** Upstream's kubelet gets ConfigMaps and Secrets here, and quotes the API server. With its default watches, it uses the singular. */
const asWithWatches = (text: string): string =>
  text.replaceAll(/\b(configmap|secret)s( \\?"[^"]+" not found)/gu, '$1$2');

/** Kubernetes 1.35 reworded these events. */
const asOfToday = (text: string): string =>
  text
    .replaceAll(/"(Created|Started) container:? [\w-]+"/gu, (_, verb: string) => `"Container ${verb.toLowerCase()}"`)
    .replaceAll('already present on machine', '$& and can be accessed by the pod');

const hasEnded = ({ status }: Pod): boolean => status?.phase === 'Succeeded' || status?.phase === 'Failed';

/** Except with `matches`, a pod that has ended is observed as it is, since it reaches nothing else. */
function hasReached(
  pod: Pod,
  outcome: Outcome,
  { status, failedMounts }: { readonly status: readonly string[]; readonly failedMounts: number },
): boolean {
  const hasSandbox = pod.status?.conditions?.some(
    (each) => each.type === 'PodReadyToStartContainers' && each.status === 'True',
  );
  // The status of a pod that has ended changes once more, when its sandbox has stopped.
  if (hasEnded(pod) && hasSandbox === true) return false;
  if (typeof outcome === 'object' && 'matches' in outcome)
    return new RegExp(outcome.matches, 'su').test(status.join('\n'));
  if (hasEnded(pod)) return true;
  const states = pod.status?.containerStatuses?.map(({ state }) => state) ?? [];
  if (states.length === 0) return false;
  if (outcome === 'ends') return false;
  if (outcome === 'runs') return states.every((state) => state?.running !== undefined);
  if (outcome === 'waits')
    return states.every((state) => state?.terminated !== undefined || state?.waiting?.message !== undefined);
  return failedMounts >= outcome.failedMounts;
}

function failedMountsOf(pod: Pod, events: readonly CoreEvent[]): readonly string[] {
  const messages = events
    .filter(({ involvedObject, reason }) => involvedObject?.uid === pod.metadata.uid && reason === 'FailedMount')
    .map(({ message = '' }) => message);
  return [...new Set(messages)].toSorted();
}

function statusOf({ status }: Pod): readonly string[] {
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return [
    `phase ${status?.phase}`,
    ...(status?.reason === undefined ? [] : [`reason ${status.reason}: ${status.message}`]),
    ...containers.map(({ name, state: { waiting, terminated } = {}, restartCount }) => {
      const state =
        waiting === undefined
          ? terminated === undefined
            ? 'running'
            : `terminated ${terminated.reason} ${terminated.exitCode}`
          : `waiting ${waiting.reason} ${waiting.message ?? ''}`;
      return `container ${name}, ${restartCount} restarts: ${state}`;
    }),
  ];
}

/** A line for each field of the status, and for each element of a list. Times and addresses are masked. */
function wholeStatusOf({ status = {} }: Pod): readonly string[] {
  const sorted = (_key: string, value: unknown): unknown =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  // Kubernetes 1.34 does not report pod-level resources by default.
  const { resources: _actual, allocatedResources: _allocated, ...compared } = status;
  return Object.entries(sorted('', compared) as object).flatMap(([field, value]: [string, unknown]) =>
    [value]
      .flat()
      .map((each) =>
        `status.${field}: ${JSON.stringify(each, sorted)}`
          .replaceAll(/"2\d{3}-[\d-]+T[\d:]+Z"/gu, 'TIME')
          .replaceAll(`"${status.hostIP}"`, 'HOST_IP'),
      ),
  );
}
