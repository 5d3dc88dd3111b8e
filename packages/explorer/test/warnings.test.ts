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

await t.test('an excerpt begins at the crash report, or at the first error after the fault', async (t) => {
  const before = 'error: early\n';
  const file = join(
    t.testdir({ log: `${before}working\nerror: late\npanic: nil map\n${'frame\n'.repeat(50)}` }),
    'log',
  );
  t.match(await excerptOf(file, before.length, true), /^panic: nil map(?:\nframe){11}$/u);
  t.match(await excerptOf(file, before.length, false), /^error: late\npanic/u);
});
