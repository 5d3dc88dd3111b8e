// A HorizontalPodAutoscaler scales up and down by the steps of its `behavior`, following the CPU usage of real pods.
// `npm run test:autoscaling` covers the default behavior, which takes minutes longer.
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { containing, type Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { ScaledApp } from '../scaled-app.ts';

/** The CPU request of each pod and the total load, in millicores. The load is too high even for four pods. */
const REQUEST = 10;
const LOAD = 160;
/** The window over which metrics-server averages. */
const WINDOW_SECONDS = 15;
const SAMPLE_MS = 250;
const TOP_PERIOD_MS = 3000;
const TOP_DEADLINE_MS = 180_000;
const POLICY_MS = 15_000;
/** `lastScaleTime` is rounded to seconds, and is recorded apart from the scale event. */
const SCALE_TIME_ERROR_MS = 2000;

/** The CPU usage of the whole machine, according to the kernel. */
class MachineUse implements Disposable {
  /** `busyMs` is the cumulative CPU time. */
  readonly #samples: { readonly at: number; readonly busyMs: number }[] = [];
  readonly #timer = setInterval(() => {
    const [, user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, steal = 0] = readFileSync('/proc/stat', 'latin1')
      .split('\n', 1)
      .flatMap((line) => line.split(/ +/u).map(Number));
    this.#samples.push({ at: Date.now(), busyMs: (user + nice + system + irq + softirq + steal) * 10 });
  }, SAMPLE_MS);

  /** The range of the average millicores over the windows of `windowMs` that end in the second from `endMs` on. */
  usedUntil(endMs: number, windowMs: number): readonly [least: number, most: number] {
    const rates = this.#samples
      .filter(({ at }) => at >= endMs - SAMPLE_MS && at <= endMs + 1000 + SAMPLE_MS)
      .flatMap((last) => {
        const first = this.#samples.findLast(({ at }) => at <= last.at - windowMs);
        return first === undefined ? [] : [((last.busyMs - first.busyMs) * 1000) / (last.at - first.at)];
      });
    return [Math.min(...rates), Math.max(...rates)];
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}

export async function testAutoscaling(t: Test, cluster: ProcessCluster): Promise<void> {
  using machine = new MachineUse();
  const target = { type: 'Utilization', averageUtilization: 100 };
  const memory = { name: 'memory', target: { type: 'AverageValue', averageValue: '500Mi' } };
  await using app = await ScaledApp.start(cluster, 'steps', {
    request: REQUEST,
    load: LOAD,
    spec: {
      maxReplicas: 4,
      metrics: [
        { type: 'ContainerResource', containerResource: { name: 'cpu', container: 'worker', target } },
        { type: 'Resource', resource: memory },
      ],
      behavior: {
        scaleUp: { policies: [{ type: 'Pods', value: 2, periodSeconds: POLICY_MS / 1000 }] },
        scaleDown: {
          stabilizationWindowSeconds: 0,
          policies: [{ type: 'Pods', value: 1, periodSeconds: POLICY_MS / 1000 }],
        },
      },
    },
  });
  const raised = await app.says(({ desiredReplicas }) => desiredReplicas > 1);
  t.match(raised, { desiredReplicas: 3, limit: 'ScaleUpLimit' });
  await app.hasReplicas(4);
  await app.says(({ ability, limit }) => ability === 'ReadyForNewScale' && limit === 'TooManyReplicas');
  const describe = async (): Promise<string> => await cluster.kubectl('describe', 'hpa', app.name);
  const text = await describe();
  for (const words of [
    /AbleToScale +True +ReadyForNewScale +recommended size matches current size/u,
    /ScalingActive +True +ValidMetricFound +the HPA was able to successfully calculate a replica count from cpu container resource/u,
    /ScalingLimited +True +TooManyReplicas +the desired replica count is more than the maximum replica count/u,
    /New size: 4; reason: cpu container resource utilization \(percentage of request\) above target/u,
  ])
    t.match(text, words);
  const row = await cluster.kubectl('get', 'hpa', app.name);
  t.match(row, /^steps +Deployment\/steps +cpu: \d+%\/100%, memory: \d+(?:Ki|m)?\/500Mi +1 +4 +4 /mu);

  await eventually(
    async () => {
      await delay(TOP_PERIOD_MS);
      const top = await cluster.kubectl('top', 'pods', '--containers', '-l', 'app=steps', '--no-headers');
      const shown = [...top.matchAll(/ worker +(\d+)m /gu)].map(([, cpu]) => Number(cpu));
      const told = shown.reduce((sum, cpu) => sum + cpu, 0);
      const used = await app.used(WINDOW_SECONDS);
      const pods = `kubectl top says ${told}m, ${shown.length} pods ${used.toFixed(1)}m`;
      if (shown.length !== 4 || Math.abs(told - used) > used / 10) throw new Error(pods);
      t.comment(pods);
    },
    { deadlineMs: TOP_DEADLINE_MS },
  );
  await eventually(
    async () => {
      await delay(TOP_PERIOD_MS);
      const path = '/apis/metrics.k8s.io/v1beta1/nodes/node-1';
      const metrics = JSON.parse(await cluster.kubectl('get', '--raw', path)) as {
        readonly timestamp: string;
        readonly window: string;
      };
      const told = Number(/^node-1 +(\d+)m /u.exec(await cluster.kubectl('top', 'nodes', '--no-headers'))?.[1]);
      const [least, most] = machine.usedUntil(Date.parse(metrics.timestamp), Number.parseFloat(metrics.window) * 1000);
      const node = `kubectl top says ${told}m, the kernel ${least.toFixed()}m to ${most.toFixed()}m`;
      if (!(told >= least * 0.9 && told <= most * 1.1)) throw new Error(node);
      t.comment(node);
    },
    { deadlineMs: TOP_DEADLINE_MS },
  );

  const before = app.changes.length;
  await app.setLoad(0);
  await app.hasReplicas(1);
  const steps = app.changes.slice(before);
  t.same(
    steps.map(({ desiredReplicas }) => desiredReplicas),
    [3, 2, 1],
  );
  t.ok(steps.some(({ limit }) => limit === 'ScaleDownLimit'));
  const pauses = steps.slice(1).map(({ scaledAt }, i) => scaledAt - (steps[i]?.scaledAt ?? scaledAt));
  t.ok(
    Math.min(...pauses) >= POLICY_MS - SCALE_TIME_ERROR_MS,
    `the policy's period separates the steps: ${pauses.join(', ')} ms`,
  );
  t.match(await describe(), containing('New size: 1; reason: All metrics below target'));
}
