// `naru explore` on an operator whose controller and webhook are two Deployments.
import t, { containing } from '@naru/testkit/tap';
import { boatOf, commandOf, DEFINITION, deploymentOf, explore, replay, WEBHOOK } from './boats.ts';

const install = DEFINITION + deploymentOf('controller') + WEBHOOK;
const quick = ['--patience=1s', '--budget=failures=1'];

await t.test('each Deployment runs its command, and a fault stops only one of them', async (t) => {
  const cwd = t.testdir({ 'install.yaml': install, test: { '00-create.yaml': boatOf('size: 1') } });
  const webhook = `--command=webhook=${commandOf('webhook', 'marks-first')
    .map((each) => `'${each}'`)
    .join(' ')}`;
  const flags = ['--namespace=default', '--faults=restart', '--target=Boat', webhook, ...quick];
  const found = await explore(cwd, 'test', ...flags, '--', ...commandOf('controller'));
  const expected = {
    code: 1,
    stdout: /^Failed: \[webhook\] stopped after patching Boat\/one.*\n.*\n.*\n +Secret\/one is missing$/mu,
  };
  t.match(found, expected);
  t.match(found.stdout, containing('[controller] patch ConfigMap/one: 201', '"deployment":"webhook"'));
  t.strictSame(found.stdout.match(/\S+ --- the operator has restarted ---/gu), [
    '[webhook] --- the operator has restarted ---',
  ]);
  t.match(await replay(cwd, found), expected);
});

await t.test('a webhook without a command is named at once, and the sample is not blamed', async (t) => {
  const cwd = t.testdir({ 'install.yaml': install, 'boat.yaml': boatOf('size: 1') });
  const { code, stdout } = await explore(
    cwd,
    'boat.yaml',
    '--deployment=controller',
    '--timeout=1h',
    '--',
    ...commandOf('controller'),
  );
  t.equal(code, 2);
  t.match(
    stdout,
    /^ERROR samples .*\n.*no command stands in for its Deployment default\/webhook.* --command DEPLOYMENT=COMMAND\n$/u,
  );
});

await t.test("the replay of a fault at the operator's own pod works in another cluster", async (t) => {
  const test = { '00-create.yaml': boatOf('size: 1') };
  const cwd = t.testdir({ 'install.yaml': DEFINITION + deploymentOf('controller'), test });
  const flags = ['--namespace=default', '--faults=fail-read', '--target=Pod', ...quick];
  const found = await explore(cwd, 'test', ...flags, '--', ...commandOf('controller', 'ignores-own-pod'));
  const expected = { code: 1, stdout: /^ +Secret\/lock is missing$/mu };
  t.match(found, expected);
  t.match(await replay(cwd, found), expected);
});
