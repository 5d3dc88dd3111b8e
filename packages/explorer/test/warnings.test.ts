import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { excerptOf, sizeOf } from '../src/worker/explore/output.ts';
import type { Run } from '../src/worker/explore/run.ts';
import { warningsOf } from '../src/worker/explore/warnings.ts';

/** A run whose operator has written a Ferry with this status, and has logged all of a file after its last progress. */
function runOf(status: object, outputFile = ''): Run {
  const object = { kind: 'Ferry', metadata: { name: 'one' }, status };
  return {
    calls: [{ verb: 'update', kind: 'Ferry', effect: 'update' }],
    states: [{ changed: new Map([['one', { object }]]) }],
    idleness: [{ calls: [1, 1], output: [0, outputFile === '' ? 0 : sizeOf(outputFile)] }],
    outputFile,
  } as never;
}

await t.test('a current error condition or status without faults is a warning', async (t) => {
  const [error, ready] = [
    { type: 'Error', status: 'True', message: 'no database' },
    { type: 'Ready', status: 'True' },
  ];
  for (const [status, expected] of [
    [{ conditions: [error, ready] }, ['the condition Error: no database']],
    [{ conditions: [{ type: 'Ready', status: 'False', reason: 'DialFailed' }] }, ['the condition Ready: DialFailed']],
    [{ phase: 'Failed' }, ['the status Failed']],
    [
      {
        conditions: [
          { type: 'Degraded', status: 'False' },
          { type: 'Ready', status: 'False', reason: 'Starting' },
        ],
      },
      [],
    ],
    [{ conditions: [ready, error, ready] }, []],
    [{ conditions: [null], phase: 1 }, []],
  ] as const)
    t.strictSame(
      await warningsOf(runOf(status)),
      expected.map((each) => `without any fault, Ferry/one has ${each}`),
      JSON.stringify(status),
    );
});

await t.test('a failed request is a warning only if it does not succeed in the end', async (t) => {
  const warningsAfter = async (...outcomes: readonly string[]): Promise<string[]> => {
    const calls = outcomes.map((outcome) => ({ verb: 'update', kind: 'Ferry', name: 'one', subresource: '', outcome }));
    return await warningsOf({ ...runOf({}), calls, idleness: [{ calls: [0, calls.length], output: [0, 0] }] } as never);
  };
  t.strictSame(await warningsAfter('409', '409', '200'), []);
  t.match(await warningsAfter('200', '409', '409'), [/keeps repeating a request that fails: update Ferry\/one: 409$/u]);
});

await t.test('a logged error is a warning only if it repeats', async (t) => {
  const dir = t.testdir({
    loop: '12:01 error: no database\n12:02 error: no database\n',
    once: 'error: a\nerror: b\nidle\nidle\n',
  });
  t.strictSame(await warningsOf(runOf({}, join(dir, 'loop'))), [
    'without any fault, the operator keeps logging an error: 12:02 error: no database',
  ]);
  t.strictSame(await warningsOf(runOf({}, join(dir, 'once'))), []);
});

await t.test('an excerpt is the crash report, or the first error after the fault and the end', async (t) => {
  const before = 'error: early\n';
  const dir = t.testdir({
    log: `${before}working\nerror: late\npanic: nil map\n${'frame\n'.repeat(50)}`,
    banner: `--log-level=error\n${'flag\n'.repeat(50)}idle\n`,
    shared: '[a] one\n[b] two\n[a] three\n',
  });
  const excerpt = async (name: string, more = {}): Promise<string> =>
    await excerptOf(join(dir, name), { offset: before.length, hasCrashed: false, prefix: '', ...more });
  t.match(await excerpt('log', { hasCrashed: true }), /^panic: nil map(?:\nframe){11}$/u);
  t.match(await excerpt('log'), /^error: late\n\.\.\.(?:\nframe){12}$/u);
  t.match(await excerpt('banner', { offset: sizeOf(join(dir, 'banner')) }), /^(?:flag\n){11}idle$/u);
  t.equal(await excerpt('shared', { prefix: '[a] ' }), 'one\nthree');
});
