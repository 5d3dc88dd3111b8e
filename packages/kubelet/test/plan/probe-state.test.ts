import t from '@naru/testkit/tap';
import { initialState, observe, probeParameters, wantsProbe } from '../../src/plan/probe-state.ts';

await t.test("a probe's result changes only after consecutive successes or failures", async (t) => {
  const parameters = probeParameters({ failureThreshold: 2, successThreshold: 3 });
  t.match(parameters, { periodMs: 10_000, timeoutMs: 1000, initialDelayMs: 0 });
  const run = (kind: 'liveness' | 'readiness' | 'startup', answers: string): string[] => {
    let state = initialState(kind);
    return answers
      .split('')
      .map((each) => (state = observe(state, each === '+' ? 'success' : 'failure', parameters)).result);
  };
  t.same(run('readiness', '++-+++'), ['failure', 'failure', 'failure', 'failure', 'failure', 'success']);
  t.same(run('liveness', '-+--'), ['success', 'success', 'success', 'failure']);
  t.same(run('startup', '-+-+'), ['unknown', 'unknown', 'unknown', 'unknown']);
  t.notOk(wantsProbe({ kind: 'liveness', result: 'success', isStarted: false }));
  t.notOk(
    wantsProbe({ kind: 'liveness', result: 'failure', isStarted: true }),
    'a failed liveness probe is not run again',
  );
  t.ok(wantsProbe({ kind: 'startup', result: 'unknown', isStarted: false }));
  t.notOk(wantsProbe({ kind: 'startup', result: 'success', isStarted: true }));
});
