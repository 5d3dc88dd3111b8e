import t from '@naru/testkit/tap';
import { condition, newPod, ready, runtime, status, type Short } from './fixtures.ts';

await t.test(
  'AllContainersRestarting is true while a RestartAllContainers rule is stopping the containers',
  async (t) => {
    const rule = { action: 'RestartAllContainers', exitCodes: { operator: 'In', values: [42] } };
    const pod = newPod({
      restartPolicy: 'Never',
      containers: [{ name: 'main' }, { name: 'trigger', restartPolicy: 'Never', restartPolicyRules: [rule] }],
    });
    const of = (containers: readonly Short[], phase?: string) => {
      const known = phase === undefined ? pod : { ...pod, status: { phase } };
      return condition(status(known, runtime(ready, containers)), 'AllContainersRestarting');
    };
    const running: Short = ['main', 'running'];
    t.match(of([running, ['trigger', 'running']]), { status: 'False' });
    t.match(of([running, ['trigger', 42]]), { status: 'True', reason: 'RestartAllContainersStarted' });
    t.match(
      of([
        ['main', 137],
        ['trigger', 42],
      ]),
      { status: 'False' },
      'the condition is false once all containers have exited',
    );
    t.match(
      of(
        [
          ['main', 0],
          ['trigger', 0],
        ],
        'Succeeded',
      ),
      { status: 'False', reason: 'PodCompleted' },
    );
    t.equal(condition(status(newPod({}), runtime(ready, [running])), 'AllContainersRestarting'), undefined);
  },
);
