// The short scripts of the random comparison with upstream, on virtual time. Each must end in the state that upstream reaches.
import { start } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { compare } from '../../interop/workloads/comparison.ts';
import { shortScripts } from '../../interop/workloads/short-scripts.ts';
import { WatchedCluster } from '../../interop/workloads/watched-cluster.ts';

await using cluster = await start({ nodes: 0, time: 'frozen' }, testEnvironment());
const time = { now: () => cluster.now(), pass: async (ms: number) => await cluster.advance(ms) };
await using watched = await WatchedCluster.connect(cluster.api, time);

for (const { title, script, about, expected } of shortScripts)
  await t.test(title, async (t) => {
    const { failure, lines } = await compare(script, watched);
    t.same([failure, lines.filter((line) => line.startsWith(about))], [undefined, expected]);
  });
