// Time is frozen and the cluster settles before each count, so the counts do not depend on the machine's speed.
import t from '@naru/testkit/tap';
import { RestClient } from '@naru/client';
import { start } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';
import { deploy, parseWork, workSince, type WorkCounts } from '../../bench/cluster/pod-work.ts';

await using cluster = await start({ nodes: 2, time: 'frozen' }, testEnvironment());
await using client = new RestClient(cluster.api);

async function settledCounts(): Promise<WorkCounts> {
  await cluster.settle();
  return parseWork(String(await client.raw('GET', '/metrics')));
}

for (const replicas of [1, 50])
  await t.test(`each of ${replicas} hollow pods takes a create, a binding, a status patch and an Event`, async (t) => {
    const before = await settledCounts();
    await deploy(client, replicas);
    const counts = workSince(before, await settledCounts());
    t.strictSame(Object.fromEntries([...counts].filter(([name]) => /^request: \w+ (?:pods|\w+\/token)/u.test(name))), {
      'request: POST pods': replicas,
      'request: POST pods/binding': replicas,
      'request: PATCH pods/status': replicas,
    });
    t.equal(counts.get('watch event: pods'), replicas * 8, '3 each for scheduler and controllers, 2 for the kubelet');
    // The Deployment has one Event. Those of the ReplicaSet are combined from the tenth on.
    t.equal(counts.get('request: POST events'), replicas + 1 + Math.min(replicas, 10));
  });
