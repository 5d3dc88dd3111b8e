// test/platforms presses Tab in real shells.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { resolveOptions, saveOptions } from '../src/machine/saved-options.ts';
import { runCommand } from './run-command.ts';

await t.test("completion offers the names that a command accepts in the line's data directory", async (t) => {
  const cwd = t.testdir();
  await saveOptions(await resolveOptions(join(cwd, '.naru'), {}));
  await saveOptions(await resolveOptions(join(cwd, 'a b'), { compact: true }));
  const names = async (...typed: readonly string[]): Promise<string> =>
    (await runCommand(['completion', 'bash', '--', ...typed], { cwd, env: { HOME: cwd } })).replaceAll('\n', ' ');
  t.match(await names('kill'), /^kv-1 kv-leader kv-2 .* kubelet-2 node-2 kube-proxy-2$/u);
  t.match(await names('logs', '-f'), /^kv-1 kv-2 .* kubelet-2 kube-proxy-2 supervisor$/u);
  t.equal(await names('member', 'replace'), 'kv-1 kv-2 kv-3');
  for (const typed of [['kill', 'kv-1'], ['member'], ['kill', '--data-dir=none']]) t.equal(await names(...typed), '');
  for (const dir of [String.raw`~/a\ b`, '"$HOME/a b"'])
    t.equal(await names('kill', '--data-dir', '=', dir), 'compact');
});
