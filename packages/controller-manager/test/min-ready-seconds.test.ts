// A pod that becomes available by time alone is counted, however the clock's readings fall around that moment.
import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import { daemonSets, nodes, replicaSets, statefulSets, type Resource } from '@naru/api';
import type { Cancel } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import type { ControllerContext, ControlLoop } from '../src/controller-context.ts';
import { DaemonSetController } from '../src/daemonset/daemon-set-controller.ts';
import { ReplicaSetController } from '../src/replicaset/replica-set-controller.ts';
import { replicaSetKind } from '../src/replicaset/replica-kind.ts';
import { StatefulSetController } from '../src/statefulset/stateful-set-controller.ts';
import { Running } from './running.ts';

/** Its timers fire a little early, as Node's do, and each reading is later than the one before. */
class HastyClock extends VirtualClock {
  readonly #earlyMs: number;
  #readings = 0;

  constructor(earlyMs: number) {
    super();
    this.#earlyMs = earlyMs;
  }

  override now(): number {
    return super.now() + this.#readings++ / 2;
  }

  override after(ms: number, fn: () => void): Cancel {
    return super.after(ms > 10 ? ms - this.#earlyMs : ms, fn);
  }
}

const cases: readonly (readonly [Resource, (context: ControllerContext) => ControlLoop, string])[] = [
  [replicaSets, (context) => new ReplicaSetController(context, replicaSetKind, 1), 'availableReplicas'],
  [statefulSets, (context) => new StatefulSetController(context), 'availableReplicas'],
  [daemonSets, (context) => new DaemonSetController(context), 'numberAvailable'],
];

const runs = cases.flatMap((each) => [1, 1.5].map((earlyMs) => [...each, earlyMs] as const));
for (const [resource, make, field, earlyMs] of runs)
  await t.test(
    `a ${resource.kind} counts pods as available after minReadySeconds, with timers ${earlyMs} ms early`,
    async (t) => {
      await using running = await Running.start((context) => [make(context)], {}, undefined, new HastyClock(earlyMs));
      const { client } = running;
      const namespace = 'default';
      await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' } });
      const owner = {
        apiVersion: `${resource.group}/${resource.version}`,
        kind: resource.kind,
        metadata: { name: 'a', namespace },
        spec: {
          ...(resource === daemonSets ? {} : { replicas: 1 }),
          minReadySeconds: 1,
          selector: { matchLabels: { app: 'a' } },
          template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'c', image: 'i' }] } },
        },
      };
      await client.create(resource, owner);
      await settle();
      const [pod] = await running.pods();
      assert(pod !== undefined);
      const lastTransitionTime = new Date(running.clock.now()).toISOString();
      await running.report(pod, {
        phase: 'Running',
        conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }],
      });
      await running.clock.advance(3000);
      t.match(await client.get(resource, 'a', { namespace }), { status: { [field]: 1 } });
    },
  );
