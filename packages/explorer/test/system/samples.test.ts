// `naru explore` on plain manifests.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { componentMain, runProgram, type Result } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';

const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: boats.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { kind: Boat, plural: boats }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`;
const boat = (metadata: string, more = ''): string =>
  `apiVersion: example.com/v1\nkind: Boat\nmetadata: { ${metadata} }\n${more}`;
const ours = boat('name: ours, namespace: harbor, labels: { class: ours }');
// The cluster gives a new namespace some objects, which are not the operator's doing.
const foreign = boat('name: foreign, namespace: abroad');

async function explore(cwd: string, ...args: readonly string[]): Promise<Result> {
  const operator = [process.execPath, join(import.meta.dirname, 'samples-operator.ts')];
  const all = [componentMain('naru'), 'explore', ...args, '--install=crd.yaml', '--nodes=0', '--', ...operator];
  return await runProgram(process.execPath, all, { cwd, env: { ...process.env, TMPDIR: cwd }, allowFailure: true });
}

await t.test('the generated test finds a bug, names what the operator leaves alone, and replays', async (t) => {
  const cwd = t.testdir({ 'crd.yaml': DEFINITION, samples: { 'ours.yaml': ours, 'foreign.yaml': foreign } });
  const flags = ['--faults=restart', '--target=Boat', '--budget=failures=1', '--patience=1s'];
  const { code, stdout, stderr } = await explore(cwd, 'samples', ...flags);
  t.equal(code, 1, stderr);
  t.match(stderr, containing('samples/foreign.yaml: the operator neither changed Boat/foreign nor created'));
  t.match(stderr, containing('samples/ours.yaml: Secret/ours was not replaced within 1s of its deletion'));
  t.match(
    stdout,
    /^Failed: stopped after patching Boat\/ours.*\n.* after step 1 \(create\)\n.*\n.*Secret\/ours in harbor is missing/mu,
  );
  const [, command = assert.fail(stdout)] = /^ {2}replay: (.*)$/mu.exec(stdout) ?? [];
  // The steps before it delete the ConfigMap and the samples.
  const later = command.replace('"step":1', '"step":4');
  t.match(await runProgram('sh', ['-c', later], { cwd, env: { ...process.env, TMPDIR: cwd }, allowFailure: true }), {
    code: 1,
    stdout: /after step 4 \(create again\)/u,
  });
});

await t.test('each refused sample is named, and ignored samples do not pass', async (t) => {
  const bad = {
    'field.yaml': boat('name: a', 'speed: 1'),
    'kind.yaml': foreign.replace('Boat', 'Raft'),
    'ours.yaml': ours,
  };
  const cwd = t.testdir({ 'crd.yaml': DEFINITION, bad, 'foreign.yaml': foreign });
  t.match(await explore(cwd, 'bad', '--patience=1s'), {
    code: 2,
    stdout:
      /refused:\n.*bad\/field\.yaml: .*unknown field "speed".*\n.*bad\/kind\.yaml: .*no matches for kind "Raft".*\n {2}Correct/u,
  });
  t.match(await explore(cwd, 'foreign.yaml', '--patience=1s'), {
    code: 2,
    stdout: /ignored every sample:\n +foreign\.yaml: /u,
  });
});
