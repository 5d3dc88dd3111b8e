// The checks of `npm run robustness -- cluster`, on histories with known faults.
import t from '@naru/testkit/tap';
import { checkHolders, checkNodes } from '../robustness/naru-up/leadership.ts';
import { growing } from '../robustness/naru-up/memory-trend.ts';
import { checkTellings, type Telling, type ToldEvent } from '../robustness/naru-up/told-events.ts';
import { checkWorkloads, type Workloads } from '../robustness/naru-up/workload-check.ts';

await t.test('the watch check finds missing and repeated events', async (t) => {
  const events: ToldEvent[] = [
    { revision: 11, type: 'ADDED', key: 'a/x' },
    { revision: 12, type: 'MODIFIED', key: 'a/x' },
    { revision: 14, type: 'DELETED', key: 'a/x' },
  ];
  const telling = (watcher: string, told: readonly ToldEvent[]): Telling => {
    return { watcher, initial: new Set(), from: 10, to: 20, events: told };
  };
  const whole = telling('1', events);
  t.same(checkTellings([whole, telling('2', events)], [{ key: 'a/x', revision: 12 }]), []);
  const [first, second, third] = events as [ToldEvent, ToldEvent, ToldEvent];
  t.match(checkTellings([whole, telling('2', [first, third])]), [/^2 missed MODIFIED a\/x at 12/u]);
  t.match(checkTellings([whole, telling('2', [first, second, second, third])]), [
    /told MODIFIED .* after revision 12/u,
  ]);
  t.match(checkTellings([whole], [{ key: 'a/y', revision: 13 }]), [
    /no watcher received the acknowledged write of a\/y at 13/u,
  ]);
});

await t.test('the leadership and node checks find changes that no fault explains', async (t) => {
  const holders = [
    { process: 'scheduler', value: 'a', at: 1 },
    { process: 'scheduler', value: 'b', at: 9 },
  ];
  t.same(checkHolders(holders, [], [{ process: 'scheduler', at: 5 }]), []);
  t.match(checkHolders(holders, [], [{ process: 'apiserver-1', at: 5 }]), [/went from a to b by itself/u]);
  t.match(checkHolders([], [{ process: 'scheduler', value: '', at: 9 }], []), [/lost its Lease by itself/u]);
  const ready = [
    { process: 'kubelet-1', value: 'True', at: 1 },
    { process: 'kubelet-1', value: 'Unknown', at: 9 },
  ];
  t.same(checkNodes(ready, [{ process: 'kubelet-1', at: 5 }]), []);
  t.equal(checkNodes(ready, []).length, 1);
});

await t.test('the memory check finds steady growth', async (t) => {
  const sizes = (...each: readonly number[]): ReadonlyMap<string, number>[] =>
    each.map((mib) => new Map([['x 1', mib]]));
  t.same(growing(sizes(50, 70, 90, 100, 130, 110, 105, 128, 120)), []);
  t.equal(growing(sizes(50, 70, 90, 100, 110, 130, 150, 170, 190)).length, 1);
});

await t.test('the workload check finds orphaned pods and duplicate addresses', async (t) => {
  const metadata = { name: 'p', uid: 'p', labels: {} };
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata, status: { phase: 'Running', podIP: '127.0.0.9' } };
  const nothing = { deployments: [], replicaSets: [], jobs: [], pods: [], services: [], endpointSlices: [] };
  const orphan: Workloads = { ...nothing, pods: [pod, { ...pod, metadata: { ...metadata, name: 'q', uid: 'q' } }] };
  const problems = checkWorkloads(orphan, { mayRepeat: false });
  t.match(problems, [/p has no owner/u, /q has no owner/u, /p and q have the address/u]);
});
