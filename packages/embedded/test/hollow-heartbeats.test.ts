import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { formatMicroTime, leases, nodesOfGroups } from '@naru/api';
import { hollowNodeOptions, HollowNodes } from '@naru/kubelet';
import { eventually, testEnvironment, VirtualClock } from '@naru/testkit';
import { startTimed } from './time/timed-cluster.ts';

const NODES = 170;

class PeakClock extends VirtualClock {
  pendingMax = 0;

  override after(ms: number, fn: () => void): () => void {
    this.pendingMax = Math.max(this.pendingMax, this.pending + 1);
    return super.after(ms, fn);
  }
}

await t.test('the timeout of a Lease renewal does not run while it waits for other nodes', slow, async (t) => {
  const { cluster, client } = await startTimed(t, { nodes: 0, controllers: ['garbage-collector-controller'] });
  // No response arrives between this clock's timers, as with a saturated API server.
  const clock = new VirtualClock(undefined, { settleTurns: 0 });
  const timeoutClock = new PeakClock();
  const environment = testEnvironment({ clock });
  const tls = await cluster.issueCertificate({ hosts: ['127.0.0.1'] });
  const options = { ...hollowNodeOptions(''), api: { ...cluster.api, timeoutClock }, tls };
  await using stack = new AsyncDisposableStack();
  const shared = stack.use(await HollowNodes.start(options, environment));
  await Promise.all(
    nodesOfGroups([{ count: NODES }]).map(async (node) => stack.use(await shared.startNode(node, environment))),
  );
  const allRenewed = async (): Promise<boolean> => {
    const { items } = await client.list(leases, { namespace: 'kube-node-lease' });
    const renewed = items.filter(({ spec }) => spec?.renewTime === formatMicroTime(clock.now()));
    return renewed.length === NODES && timeoutClock.pending === 0;
  };
  await eventually(allRenewed);
  await cluster.settle();

  timeoutClock.pendingMax = 0;
  await clock.advance(10_000);
  await eventually(allRenewed);
  t.equal(timeoutClock.pendingMax, 160);
});
