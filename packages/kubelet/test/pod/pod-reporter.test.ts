import type { PodStatus } from '@naru/api';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { noResize } from '../../src/plan/resize.ts';
import { PodReporter } from '../../src/pod/pod-reporter.ts';
import { newPod, noProbes, runtime, sandbox } from '../plan/fixtures.ts';

await t.test("the deferred address of a replaced sandbox does not overwrite its successor's", async (t) => {
  const clock = new VirtualClock();
  const written: PodStatus[] = [];
  const reporter = new PodReporter({
    statuses: { get: () => written.at(-1), set: (_pod, status) => void written.push(status) },
    probes: { isReady: () => true, results: () => noProbes },
    storage: { terminationMessage: () => undefined },
    runtimeName: () => 'test',
    features: () => ({ handlers: [] }),
    hostIPs: ['192.0.2.1'],
    clock,
  });
  const pod = newPod({ containers: [{ name: 'main', image: 'app' }] });
  const report = (ip: string): void =>
    reporter.report(pod, runtime([{ ...sandbox(), ip }], []), {
      waiting: new Map(),
      killed: new Set(),
      resize: noResize,
    });
  reporter.deferAddress(() => report('10.244.0.2'));
  reporter.deferAddress(() => report('10.244.0.3'));
  report('10.244.0.3');
  await clock.advance(10_000);
  t.match(written, [{ podIP: '10.244.0.3' }]);
});
