// What Linux can show of the hosted workflow's jobs for macOS and Windows.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { ensureConda } from '../../scripts/programs.ts';
import { root } from './project.ts';
import { ALL_PASSED, runSlowly } from './slow-program.ts';

const WORKFLOW = join(root, '.github', 'workflows', 'ci.yml');
const COMMAND = 'node test/platforms/native.ts';

const actionlint = (await ensureConda(['actionlint'])) ?? '';

await t.test('actionlint accepts the workflows', { skip: actionlint === '' && 'needs micromamba' }, async (t) => {
  t.equal(await runSlowly([join(actionlint, 'bin', 'actionlint')], { cwd: root }), '');
});

await t.test("the portable jobs' command passes on Linux", async (t) => {
  t.match(await readFile(WORKFLOW, 'utf8'), containing(`- run: ${COMMAND}\n`));
  t.match(await runSlowly(COMMAND.split(' '), { cwd: root }), ALL_PASSED);
});
