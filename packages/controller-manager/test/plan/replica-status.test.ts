/** The status of a ReplicaSet or ReplicationController. */
import t from '@naru/testkit/tap';
import { planStatus } from '../../src/replicaset/plan.ts';
import { pod } from '../pods.ts';

type View = Parameters<typeof planStatus>[0];

const time = '2026-01-01T00:00:00Z';
const viewOf = (fields: Partial<View>): View =>
  ({ template: {}, generation: 1, minReadySeconds: 0, status: {}, ...fields }) as View;

await t.test('a pod becomes available exactly minReadySeconds after it became ready', async (t) => {
  const availableAfter = (ms: number): number | undefined =>
    planStatus(viewOf({ minReadySeconds: 10 }), { active: [pod('p')], terminating: undefined }, undefined, {
      ms: Date.parse(time) + ms,
      time,
    }).availableReplicas;
  t.equal(availableAfter(9999), undefined);
  t.equal(availableAfter(10_000), 1);
});

await t.test('a failure with a new reason replaces the ReplicaFailure condition, and success removes it', async (t) => {
  const other = { type: 'Other', status: 'True' };
  const failed = { type: 'ReplicaFailure', status: 'True', reason: 'FailedCreate', message: 'first' };
  const conditionsAfter = (reason?: 'FailedCreate' | 'FailedDelete'): unknown =>
    planStatus(
      viewOf({ status: { conditions: [failed, other] } }),
      { active: [], terminating: undefined },
      reason && { reason, message: 'second', error: undefined },
      { ms: 0, time },
    ).conditions;
  t.same(conditionsAfter('FailedCreate'), [failed, other]);
  t.same(conditionsAfter('FailedDelete'), [
    other,
    { ...failed, reason: 'FailedDelete', message: 'second', lastTransitionTime: time },
  ]);
  t.same(conditionsAfter(), [other]);
});
