import { spawnSync } from 'node:child_process';
import t from '@naru/testkit/tap';
import { v8FlagsFor } from '../src/process/v8-flags.ts';

await t.test("Node 22's V8 gets no flag that it lacks", async (t) => {
  t.same(v8FlagsFor('12.4.254.21-node.29'), ['--wasm-tiering-budget=2000000000', '--heap-growing-percent=50']);
});

await t.test('the running V8 accepts every flag that is chosen for it', async (t) => {
  const flags = v8FlagsFor(process.versions.v8);
  t.equal(flags.length, 3);
  t.match(spawnSync(process.execPath, [...flags, '--eval=0'], { encoding: 'utf8' }), { status: 0, stderr: /^$/u });
});
