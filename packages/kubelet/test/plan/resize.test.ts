import t from '@naru/testkit/tap';
import { needsRestart } from '../../src/plan/resize.ts';

await t.test('a resize restarts a container only if a changed resource has the RestartContainer policy', async (t) => {
  const resizePolicy = [
    { resourceName: 'cpu', restartPolicy: 'NotRequired' },
    { resourceName: 'memory', restartPolicy: 'RestartContainer' },
  ];
  const restartsFor = (cpu: string, memory: string): boolean =>
    needsRestart(
      { name: 'c', resizePolicy, resources: { limits: { cpu, memory } } },
      { limits: { cpu: '1', memory: '1Gi' } },
    );
  t.equal(restartsFor('2', '1Gi'), false);
  t.equal(restartsFor('1', '2Gi'), true);
  t.equal(restartsFor('1', '1024Mi'), false, 'the same amount in another unit is no change');
});
