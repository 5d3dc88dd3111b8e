import { spawn, type ChildProcess } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { BUSYBOX_IMAGE } from './busybox-image.ts';
import { apply } from './container-cluster.ts';

/** As long as Kubernetes' own tests of autoscaling wait. */
const DEADLINE_MS = 15 * 60_000;

/**
 * Uses its share of the millicores in $load/cpu, which are divided among the pods in $load/pods. It reads its own and its children's CPU
 * time from the kernel, so it stays accurate on a busy machine, and reports it every second. It does not make up for a long shortfall.
 */
const worker = `
load=\${NARU_ROOT:-}/load
me=$load/pods/$HOSTNAME
trap 'rm -f $me; exit' TERM
: >$me
look() {
  read -r up _ </proc/uptime
  now=\${up%.*}\${up#*.}
  read -r stat </proc/self/stat
  set -- \${stat##*) }
  used=$((\${12} + \${13} + \${14} + \${15}))
}
look
owed=0
while last=$now; do
  sleep 1
  read -r cpu <$load/cpu
  set -- $load/pods/*
  look
  [ $((now - last)) -lt 300 ] || last=$((now - 300))
  [ $cpu -gt 0 ] && owed=$((owed + (now - last) * cpu / $#)) || owed=$((used * 1000))
  while [ $((used * 1000)) -lt $owed ]; do
    i=0
    while [ $i -lt 1000 ]; do i=$((i + 1)); done
    look
  done
  echo $used
done`;

/** The autoscaler's status at one time. */
export interface Observation {
  readonly at: number;
  /** `status.lastScaleTime`; NaN before the first scaling. */
  readonly scaledAt: number;
  readonly desiredReplicas: number;
  /** Reasons of the conditions AbleToScale and ScalingLimited. */
  readonly ability: string;
  readonly limit: string;
  /** Percent of the requests; undefined while it is not known. */
  readonly utilization: number | undefined;
}

/** A Deployment whose pods share a load, as behind a Service, with its HorizontalPodAutoscaler. */
export class ScaledApp implements AsyncDisposable {
  readonly name: string;
  readonly #cluster: ProcessCluster;
  readonly #dir: string;
  readonly #observations: Observation[] = [];
  #watch: ChildProcess | undefined;

  private constructor(cluster: ProcessCluster, name: string, dir: string) {
    this.#cluster = cluster;
    this.name = name;
    this.#dir = dir;
  }

  /** `request` is each worker's CPU request in millicores. `spec` is the autoscaler's, without its target. */
  static async start(
    cluster: ProcessCluster,
    name: string,
    options: { readonly request: number; readonly load: number; readonly spec: object },
  ): Promise<ScaledApp> {
    const app = new ScaledApp(cluster, name, await mkdtemp(join(tmpdir(), 'naru-load-')));
    await mkdir(join(app.#dir, 'pods'), { recursive: true });
    await app.setLoad(options.load);
    const labels = { app: name };
    const container = (called: string, cpu: number, command: readonly string[]): object => ({
      name: called,
      image: BUSYBOX_IMAGE,
      command,
      resources: { requests: { cpu: `${cpu}m`, memory: '8Mi' } },
    });
    const objects = [
      {
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        metadata: { name },
        spec: {
          selector: { matchLabels: labels },
          template: {
            metadata: { labels },
            spec: {
              containers: [
                {
                  ...container('worker', options.request, ['sh', '-c', worker]),
                  volumeMounts: [{ name: 'load', mountPath: '/load' }],
                },
                container('idle', 1, ['sleep', '100000']),
              ],
              volumes: [{ name: 'load', hostPath: { path: app.#dir } }],
              terminationGracePeriodSeconds: 5,
            },
          },
        },
      },
      {
        apiVersion: 'autoscaling/v2',
        kind: 'HorizontalPodAutoscaler',
        metadata: { name },
        spec: { scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name }, ...options.spec },
      },
    ];
    await apply(cluster, ...objects);
    app.#observe();
    return app;
  }

  /** Sets the total CPU load of all pods, in millicores. */
  async setLoad(cpu: number): Promise<void> {
    await writeFile(join(this.#dir, 'cpu'), `${cpu}\n`);
  }

  #observe(): void {
    const reasonOf = (type: string): string => `{.status.conditions[?(@.type=="${type}")].reason}`;
    const utilization = '{.status.currentMetrics[*]..averageUtilization}';
    const output = `jsonpath={.status.desiredReplicas},${reasonOf('AbleToScale')},${reasonOf('ScalingLimited')},{.status.lastScaleTime},${utilization}{"\\n"}`;
    const args = [`--kubeconfig=${this.#cluster.kubeconfig}`, 'get', 'hpa', this.name, '--watch', '-o', output];
    this.#watch = spawn('kubectl', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    if (this.#watch.stdout === null) throw new Error('kubectl has no output');
    createInterface(this.#watch.stdout).on('line', (line) => {
      const [replicas, ability = '', limit = '', scaled = '', percent = ''] = line.split(',');
      this.#observations.push({
        at: Date.now(),
        scaledAt: Date.parse(scaled),
        desiredReplicas: Number(replicas),
        ability,
        limit,
        utilization: percent === '' ? undefined : Number(percent),
      });
    });
  }

  /** The total millicores that the pods report having used over the last seconds. */
  async used(seconds: number): Promise<number> {
    const which = ['-l', `app=${this.name}`, '-c', 'worker', `--tail=${seconds + 1}`];
    const lines = (await this.#cluster.kubectl('logs', ...which, '--prefix', '--timestamps')).trim().split('\n');
    const rates = Map.groupBy(lines, (line) => line.split(' ', 1)[0] ?? '')
      .values()
      .map((ofPod) => {
        const told = ofPod
          .map((line) => line.split(' '))
          .map(([, time = '', used]) => [Date.parse(time), Number(used)]);
        const [[from = 0, before = 0] = [], [to = 0, after = 0] = []] = [told[0], told.at(-1)];
        return ((after - before) * 10_000) / (to - from);
      });
    return rates.reduce((sum, rate) => sum + rate, 0);
  }

  /** The observations in which the desired replica count changed. */
  get changes(): readonly Observation[] {
    return this.#observations.filter(
      ({ desiredReplicas }, i, all) => i > 0 && desiredReplicas !== all[i - 1]?.desiredReplicas,
    );
  }

  /** Resolves with the next observation that satisfies `isIt`. */
  async says(isIt: (observation: Observation) => boolean): Promise<Observation> {
    const from = this.#observations.length;
    const find = (): Observation | false => this.#observations.slice(from).find(isIt) ?? false;
    try {
      return await eventually(find, { deadlineMs: DEADLINE_MS });
    } catch (error) {
      throw new Error(`${this.name} said ${JSON.stringify(this.#observations)}`, { cause: error });
    }
  }

  /** Resolves once that many pods are desired and ready. */
  async hasReplicas(replicas: number): Promise<void> {
    if (this.#observations.at(-1)?.desiredReplicas !== replicas)
      await this.says(({ desiredReplicas }) => desiredReplicas === replicas);
    await this.#cluster.kubectl('rollout', 'status', `deployment/${this.name}`, '--timeout=60s');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const watch = this.#watch;
    if (watch?.exitCode === null)
      await new Promise((resolve) => {
        watch.once('close', resolve);
        watch.kill();
      });
    await rm(this.#dir, { recursive: true, maxRetries: 3 });
  }
}
