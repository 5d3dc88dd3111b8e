// A rolling update on container nodes while runtimes, kubelets, a shim and a whole node are killed.
import { existsSync } from 'node:fs';
import { execFile } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { Agent, request } from 'undici';
import { apply, field, networkOf, socketOf, startContainerCluster } from '../containers/container-cluster.ts';
import { BUSYBOX_IMAGE as image } from '../containers/busybox-image.ts';

const run = promisify(execFile);
const REPLICAS = 6;
const VISITORS = 4;
const PERIOD_MS = 30;

const cluster = await startContainerCluster(t);
const { runFolder } = networkOf(cluster);

/** A span of time by `performance.now()`. */
interface Span {
  readonly from: number;
  readonly until: number;
}

interface Failure extends Span {
  readonly message: string;
}

/** Requests the page repeatedly, each time over a new connection. */
class Visitor {
  readonly failures: Failure[] = [];
  answers = 0;
  readonly #agent = new Agent({ pipelining: 0, connect: { timeout: 10_000 } });
  #isStopped = false;
  readonly #running: Promise<void>;

  constructor(url: string) {
    this.#running = this.#visit(url);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await this.#agent.close();
  }

  async #visit(url: string): Promise<void> {
    while (!this.#isStopped) {
      const from = performance.now();
      const fail = (message: string): void => void this.failures.push({ from, until: performance.now(), message });
      try {
        const { statusCode, body } = await request(url, { dispatcher: this.#agent, headersTimeout: 10_000 });
        await body.dump();
        if (statusCode === 200) this.answers++;
        else fail(String(statusCode));
      } catch (error) {
        fail((error as Error).message);
      }
      await delay(PERIOD_MS);
    }
  }
}

/** The Deployment's containers, according to the nodes' runtimes. */
async function running(): Promise<readonly string[]> {
  const all = await Promise.all(
    ['node-1', 'node-2'].map(async (node) => {
      const socket = socketOf(cluster, node);
      const { stdout } = await run('ctr', ['--address', socket, '--namespace', 'k8s.io', 'tasks', 'list']);
      return [...stdout.matchAll(/^(\S+) +\d+ +RUNNING/gmu)].map(([, id = '']) => id);
    }),
  );
  return all.flat();
}

async function killAndRestart(name: string): Promise<void> {
  await delay(1500);
  await cluster.naru('kill', name);
  await cluster.naru('restart', name);
}

/** Kills the shim of a pod, and waits until the pod's processes have ended, too. */
async function killShim(): Promise<void> {
  const { stdout } = await run('pgrep', ['-f', `containerd-shim.*${runFolder}/node-1/`]);
  const shim = Number(stdout.split('\n')[0]);
  const pods = (await run('pgrep', ['-P', String(shim)])).stdout.trim().split('\n');
  process.kill(shim, 'SIGKILL');
  await eventually(() => pods.every((pid) => !existsSync(`/proc/${pid}`)), { deadlineMs: 30_000 });
}

const serve = 'mkdir /tmp/www; echo hello > /tmp/www/index.html; exec httpd -f -p 8080 -h /tmp/www';
const template = {
  metadata: { labels: { app: 'web' } },
  spec: {
    terminationGracePeriodSeconds: 10,
    containers: [
      {
        name: 'web',
        image,
        command: ['sh', '-c', serve],
        readinessProbe: { httpGet: { path: '/', port: 8080 }, periodSeconds: 1 },
        // The pod keeps serving clients that still have its address.
        lifecycle: { preStop: { sleep: { seconds: 3 } } },
      },
    ],
  },
};

await t.test('only requests in flight to a dying pod fail, and no container is leaked or duplicated', async (t) => {
  const metadata = { name: 'web', namespace: 'default' };
  const spec = { replicas: REPLICAS, selector: { matchLabels: { app: 'web' } }, template };
  const service = { selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }] };
  const items = [
    { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: service },
  ];
  await apply(cluster, ...items);
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=90s');
  const url = `http://${await field(cluster, 'service web', '.spec.clusterIP')}/`;
  const visitors = Array.from({ length: VISITORS }, () => new Visitor(url));
  await eventually(() => visitors.every((each) => each.answers > 0));
  for (const visitor of visitors) visitor.failures.length = 0;

  // A dying pod aborts its in-flight requests.
  const deaths: Span[] = [];
  const dies = async (kill: () => Promise<unknown>): Promise<void> => {
    const from = performance.now();
    await kill();
    deaths.push({ from, until: performance.now() });
  };
  await cluster.kubectl('rollout', 'restart', 'deployment/web');
  for (const name of ['containerd-1', 'kubelet-2']) await killAndRestart(name);
  await dies(killShim);
  for (const name of ['kubelet-1', 'containerd-2']) await killAndRestart(name);
  await dies(async () => await cluster.naru('kill', 'node-2'));
  await delay(5000);
  await cluster.naru('restart', 'node-2');
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=180s');
  await Promise.all(visitors.map(async (visitor) => await visitor.stop()));
  const cutOff = (death: Span, { from, until }: Failure): boolean => from <= death.until && until >= death.from;
  const unexcused = visitors
    .flatMap((visitor) => visitor.failures)
    .filter((failure) => !deaths.some((death) => cutOff(death, failure)));
  // Only one request per client is in flight. A second failure would be a new request, which another pod could have served.
  for (const death of deaths)
    for (const { failures } of visitors) t.ok(failures.filter((failure) => cutOff(death, failure)).length <= 1);
  t.same(unexcused, [], `${visitors.map((visitor) => visitor.answers).join(' + ')} answers`);

  // A container of the pod, and its sandbox.
  await eventually(
    async () => {
      const wanted = (await field(cluster, 'pods -l=app=web', '.items[*].status.containerStatuses[*].containerID'))
        .split(' ')
        .map((id) => id.replace('containerd://', ''));
      const there = await running();
      const [missing, count] = [wanted.filter((id) => !there.includes(id)), there.length];
      if (missing.length > 0 || wanted.length !== REPLICAS || count !== 2 * REPLICAS)
        throw new Error(`${count} run, ${missing.length} of ${wanted.length} are missing`);
    },
    { deadlineMs: 90_000 },
  );
});

await t.test('naru down stops all processes and pods after the supervisor was killed', async (t) => {
  const pidsOf = async (text: string): Promise<readonly number[]> =>
    (await run('pgrep', ['-f', text]).catch(() => ({ stdout: '' }))).stdout
      .trim()
      .split(/\s+/u)
      .map(Number)
      .filter(Boolean);
  const supervisors = await pidsOf(`naru.* up .*--data-dir=${cluster.dataDir}`);
  t.equal(supervisors.length, 1);
  t.ok((await pidsOf(`containerd-shim.*${runFolder}/`)).length > 0);
  for (const pid of supervisors) process.kill(pid, 'SIGKILL');
  await cluster.naru('down');
  t.same(await pidsOf(`${runFolder}/`), []);
  t.same(await pidsOf(cluster.dataDir), []);
  t.notMatch((await run('ip', ['netns'])).stdout, new RegExp(`naru-${cluster.portBase}`, 'u'));
  await t.rejects(cluster.naru('down'), { message: /no cluster is running in/u });
});
