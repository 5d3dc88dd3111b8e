import type { Pod } from '@naru/api';
import t from '@naru/testkit/tap';
import { hollowExit } from '../src/runtime/hollow/hollow-life.ts';

await t.test('a hollow container exits on its own only if a Job controls its pod', async (t) => {
  const container = { name: 'c' };
  const exitOf = (kind: string, controller: boolean): unknown => {
    const ownerReferences = [{ apiVersion: 'v1', kind, name: 'o', uid: 'o', controller }];
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { ownerReferences },
      spec: { containers: [container] },
    };
    return hollowExit(pod, { container, attempt: 0 });
  };
  t.same(exitOf('Job', true), { runsMs: 1000, exitCode: 0 });
  t.equal(exitOf('Job', false), undefined);
  t.equal(exitOf('ReplicaSet', true), undefined);
});
