import type { Pod, Probe, Stored } from '@naru/api';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { sortRuntimePod, type RuntimePod } from '../../src/plan/runtime-pod.ts';
import { ProbeManager } from '../../src/probe/probe-manager.ts';
import type { Probed } from '../../src/probe/prober.ts';
import type { ContainerStatus } from '../../src/runtime-service.ts';
import { containerStatus } from '../support/container-status.ts';

function runtimePod(container: ContainerStatus): RuntimePod {
  const metadata = { name: 'p', uid: 'u', namespace: 'ns', attempt: 0 };
  const sandbox = {
    id: 's',
    metadata,
    state: 'SANDBOX_READY',
    createdAt: 0,
    labels: {},
    annotations: {},
    ip: '127.0.0.1',
  } as const;
  return sortRuntimePod([sandbox], [container]);
}

function podWith(probes: { readonly [key: string]: Probe }, change: Partial<Stored<Pod>> = {}): Stored<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'ns', uid: 'u' },
    spec: { containers: [{ name: 'main', ...probes }] },
    ...change,
  };
}

await t.test(
  'probes follow their delays and periods, and liveness and readiness wait for the startup probe',
  async (t) => {
    const clock = new VirtualClock();
    const answers: Record<string, Probed['result']> = { startup: 'failure', liveness: 'success', readiness: 'success' };
    const seen: string[] = [];
    const warnings: string[] = [];
    let changes = 0;
    const manager = new ProbeManager({
      clock,
      probe: async ({ exec }) => {
        const kind = exec?.command?.[0] ?? '';
        seen.push(`${clock.monotonic() / 1000} ${kind}`);
        return { result: answers[kind] ?? 'failure', output: 'out' };
      },
      onChange: () => changes++,
      onWarning: (_target, { reason, message }) => warnings.push(`${reason} ${message}`),
    });
    const probe = (kind: string, change: Partial<Probe>): Probe => ({
      exec: { command: [kind] },
      periodSeconds: 5,
      ...change,
    });
    const pod = podWith({
      startupProbe: probe('startup', { initialDelaySeconds: 2, periodSeconds: 3, failureThreshold: 3 }),
      livenessProbe: probe('liveness', { failureThreshold: 2 }),
      readinessProbe: probe('readiness', {}),
    });
    const runtime = runtimePod(containerStatus({ startedAt: clock.now() }));
    manager.sync(pod, runtime);
    await clock.advance(6000);
    t.same(seen, ['2 startup', '5 startup']);
    t.notOk(manager.results('u').isStarted('c1', 'main'));
    t.notOk(manager.isReady('u', 'c1'));
    answers['startup'] = 'success';
    seen.length = 0;
    await clock.advance(3000);
    t.ok(manager.results('u').isStarted('c1', 'main'));
    t.same(seen, ['8 startup', '8 readiness'], 'readiness is probed as soon as the startup probe succeeds');
    seen.length = 0;
    await clock.advance(2000);
    t.same(seen, ['10 liveness']);
    t.ok(manager.isReady('u', 'c1'));
    answers['liveness'] = 'failure';
    await clock.advance(5000);
    t.equal(manager.results('u').livenessFailed.size, 0, 'one failure is below the failureThreshold');
    await clock.advance(5000);
    t.same([...manager.results('u').livenessFailed], ['c1']);
    seen.length = 0;
    await clock.advance(10_000);
    t.notOk(
      seen.some((each) => each.includes('liveness')),
      'a failed liveness probe is not run again for the same container',
    );
    t.equal(changes, 3);
    t.ok(
      warnings.includes('Unhealthy Liveness probe failed: out') &&
        warnings.includes('Unhealthy Startup probe failed: out'),
    );
    answers['readiness'] = 'error';
    await clock.advance(5000);
    t.ok(manager.isReady('u', 'c1'), 'a probe error does not change the result');
    t.equal(warnings.at(-1), 'Unhealthy Readiness probe errored and resulted in unknown state: out');
    answers['readiness'] = 'warning';
    await clock.advance(20_000);
    t.ok(manager.isReady('u', 'c1'), 'a warning counts as a success');
    t.equal(warnings.at(-1), 'ProbeWarning Readiness probe warning: out');

    const next = runtimePod(containerStatus({ id: 'c2', startedAt: clock.now() }));
    manager.sync(pod, next);
    t.equal(manager.results('u').livenessFailed.size, 0, 'a new container starts without a failed probe');
    manager.sync(pod, runtimePod(containerStatus({ id: 'c2', state: 'CONTAINER_EXITED' })));
    t.equal(clock.pending, 0);
    const known = podWith(
      { readinessProbe: probe('readiness', {}) },
      {
        status: {
          containerStatuses: [
            { name: 'main', image: '', imageID: '', restartCount: 0, ready: true, containerID: 'process://c3' },
          ],
        },
      },
    );
    manager.sync(known, runtimePod(containerStatus({ id: 'c3' })));
    t.ok(manager.isReady('u', 'c3'), 'readiness from before a kubelet restart is kept');
    manager.remove('u');
    t.equal(clock.pending, 0);
    const both = podWith({ livenessProbe: probe('liveness', {}), readinessProbe: probe('readiness', {}) });
    manager.sync(both, runtimePod(containerStatus({ id: 'c4' })));
    t.equal(clock.pending, 2);
    manager.stopLiveness('u');
    t.equal(clock.pending, 1, 'a terminating pod keeps its readiness probe');
    manager.remove('u');
  },
);

await t.test('a paused pod is not probed, and a probe that the pause has interrupted does not count', async (t) => {
  const clock = new VirtualClock();
  const answers: PromiseWithResolvers<Probed>[] = [];
  const manager = new ProbeManager({
    clock,
    probe: async () => await answers[answers.push(Promise.withResolvers()) - 1]!.promise,
    onChange: () => undefined,
    onWarning: () => undefined,
  });
  const livenessProbe = { exec: { command: ['true'] }, periodSeconds: 1, failureThreshold: 1 };
  manager.sync(podWith({ livenessProbe }), runtimePod(containerStatus({ startedAt: clock.now() })));
  await clock.advance(1);
  const suspension = manager.suspend('u');
  answers[0]?.resolve({ result: 'failure', output: 'timed out' });
  await clock.advance(5000);
  t.same([answers.length, manager.results('u').livenessFailed.size], [1, 0]);
  suspension[Symbol.dispose]();
  await clock.advance(1000);
  answers[1]?.resolve({ result: 'failure', output: 'dead' });
  await clock.advance(1);
  t.same([...manager.results('u').livenessFailed], ['c1']);
});
