import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NetworkPolicyState } from '@naru/node';
import t from '@naru/testkit/tap';
import { TestNode } from './support/test-node.ts';

const covering = (pods: Record<string, string>): NetworkPolicyState => ({ enforces: true, hasPolicies: true, pods });
const starts = (node: TestNode): number => node.runtime.calls.filter((call) => call.includes('start')).length;
const addressOf = (node: TestNode): string => node.status('p').podIP ?? '';

await t.test('no container starts until kube-proxy lists the pod with its address', async (t) => {
  await using node = new TestNode();
  node.policyState = undefined;
  await node.start();
  const { uid } = node.create('p', { initContainers: [{ name: 'init', image: 'host', command: ['x'] }] }).metadata;
  await node.clock.advance(15_000);
  t.match(addressOf(node), /^10\./u, 'the address is published first');
  t.ok(node.events.includes('NetworkNotReady'));
  node.policyState = covering({ [addressOf(node)]: 'former-pod', '10.9.9.9': uid });
  await node.clock.advance(15_000);
  t.equal(starts(node), 0);
  node.policyState = covering({ [addressOf(node)]: uid });
  await node.clock.advance(1100);
  t.equal(starts(node), 1);
});

await t.test('a container restarts without kube-proxy, but a new sandbox waits again', async (t) => {
  await using node = new TestNode();
  await node.start();
  const { uid } = node.create('p', {}).metadata;
  await node.clock.advance(1000);
  const first = addressOf(node);
  node.policyState = undefined;
  node.runtime.end('main-0', 1);
  await node.clock.advance(15_000);
  t.equal(starts(node), 2);
  node.policyState = covering({ [first]: uid });
  for (const { id } of await node.runtime.listPodSandbox()) await node.runtime.stopPodSandbox(id);
  await node.clock.advance(60_000);
  t.not(addressOf(node), first);
  t.equal(starts(node), 2);
  node.policyState = covering({ [addressOf(node)]: uid });
  await node.clock.advance(30_000);
  t.equal(starts(node), 3);
});

await t.test('in a cluster without policies, a stopped kube-proxy delays a pod only briefly', async (t) => {
  await using node = new TestNode();
  node.policyState = { enforces: true, hasPolicies: false, pods: {} };
  await node.start();
  node.create('p', {});
  await node.clock.advance(1000);
  t.equal(starts(node), 0);
  await node.clock.advance(1500);
  t.equal(starts(node), 1);
});

await t.test(
  'without policies, the address reaches kube-proxy and the container starts before a status has it',
  async (t) => {
    await using node = new TestNode();
    node.policyState = { enforces: true, hasPolicies: false, pods: {} };
    await node.start();
    const { uid } = node.create('p', {}).metadata;
    await node.clock.advance(100);
    t.same([addressOf(node), starts(node)], ['', 0]);
    const pods = Object.fromEntries(node.sandboxAddresses ?? []);
    node.policyState = { enforces: true, hasPolicies: false, pods };
    await node.clock.advance(100);
    t.equal(node.status('p').phase, 'Running');
    t.strictSame(pods, { [addressOf(node)]: uid });
    await node.clock.advance(3000);
    t.equal(node.status('p').phase, 'Running', 'the deferred status is not written afterwards');
  },
);

await t.test('the status gets the address at once if there are policies, or if it cannot be recorded', async (t) => {
  for (const hasPolicies of [true, false]) {
    await using node = new TestNode();
    node.policyState = { enforces: true, hasPolicies, pods: {} };
    if (!hasPolicies) node.sandboxAddresses = undefined;
    await node.start();
    node.create('p', {});
    await node.clock.advance(100);
    t.match(addressOf(node), /^10\./u);
    t.equal(starts(node), 0);
  }
});

await t.test('the status gets the address while the first container is slow to start', async (t) => {
  await using node = new TestNode();
  node.policyState = { enforces: true, hasPolicies: false, pods: {} };
  const created = Promise.withResolvers<void>();
  const create = node.runtime.createContainer.bind(node.runtime);
  node.runtime.createContainer = async (...args) => await created.promise.then(async () => await create(...args));
  await node.start();
  node.create('p', {});
  await node.clock.advance(2100);
  t.match(addressOf(node), /^10\./u);
  t.equal(starts(node), 0);
  created.resolve();
});

await t.test('hostNetwork pods and static pods do not wait', async (t) => {
  await using node = new TestNode();
  node.policyState = undefined;
  const manifests = join(node.dir, 'manifests');
  const spec = { containers: [{ name: 'static', image: 'host', command: ['x'] }] };
  mkdirSync(manifests);
  writeFileSync(
    join(manifests, 's.json'),
    JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 's' }, spec }),
  );
  await node.startStaticPods(manifests)();
  node.create('p', { hostNetwork: true });
  await node.clock.advance(1000);
  t.equal(starts(node), 2);
});

await t.test('a waiting pod is deleted at once', async (t) => {
  await using node = new TestNode();
  node.policyState = undefined;
  await node.start();
  node.create('p', {});
  await node.clock.advance(100);
  node.delete('p');
  await node.clock.advance(100);
  t.equal(node.get('p'), undefined);
  t.equal(starts(node), 0);
});
