import t from '@naru/testkit/tap';
import { decodeReplay, encodeReplay, replayWord } from '../src/cli/replay-words.ts';
import { runNaru } from './run-command.ts';

const map = (name: string): string => `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} } }\n`;

await t.test('invalid arguments are usage errors', async (t) => {
  const cwd = t.testdir({
    a: { '00-create.yaml': map('a') },
    b: { '00-create.yaml': map('b'), 'kustomization.yaml': '' },
  });
  for (const [line, message] of [
    ['', /^name the operator's command after --/u],
    ['--faults=none --namespace=A', /^invalid argument "A" for "--namespace" flag: a lowercase/u],
    ['manager --faults=none', 'manager does not exist'],
    ['--faults=none --shard=1/2', '--shard has no effect with --faults none'],
    ['--faults=none --deployment=a', '--deployment has no effect without a command after --'],
    ['--faults=none,restart -- x', /^invalid argument "none" for "--faults" flag: must be none, or some of refuse, /u],
    ['--budget=trials=0 -- x', /^invalid argument "trials=0" for "--budget" flag/u],
    ['--replay={"type":"crash"} -- x', /"--replay" flag: the option "type" must be one of/u],
    ['--replay={"type":"restart"} -- x', '--replay needs one test; name it with --test'],
    ['--command=./webhook', /must be DEPLOYMENT=COMMAND/u],
    ['--command=a="x', /"--command" flag: a closing " is missing$/u],
    ['--command=a=./missing', 'the operator\'s program "./missing" was not found, or is not executable'],
    ['--changes=1 -- x', '--changes has no effect without samples'],
    ['--allowed-exit-code=256 -- x', /must be an integer from 0 to 255$/u],
    ['--outside-service=8200 -- x', /^invalid argument "8200" for "--outside-service" flag: must be HOST:PORT or/u],
    ['--install=missing.yaml -- x', /"--install" flag: no such file or directory$/u],
    [`--install=${cwd}/b -- x`, /it is a kustomization; pipe the output of/u],
    ['-- ./missing', 'the operator\'s program "./missing" was not found, or is not executable'],
    ['--install=- -- x', /stdin is empty$/u],
    ['--junit=/dev/null/a.xml -- x', /^invalid argument "\/dev\/null\/a\.xml" for "--junit" flag/u],
  ] as const)
    await t.rejects(
      runNaru(['explore', cwd, ...line.split(' ').filter(Boolean)], { cwd }),
      { name: 'UsageError', message },
      line,
    );
});

await t.test("on Windows, a replay's words have no inner double quote, and -- is quoted", async (t) => {
  const fault = { type: 'restart', target: "Role/it's" };
  for (const platform of ['linux', 'win32'] as const) t.strictSame(decodeReplay(encodeReplay(fault, platform)), fault);
  const words = [encodeReplay({ step: 1 }, 'win32'), '--', String.raw`bin\manager`, 'a b', '$a'];
  t.equal(
    words.map((each) => replayWord(each, 'win32')).join(' '),
    String.raw`"{'step':1}" "--" bin\manager "a b" '$a'`,
  );
});
