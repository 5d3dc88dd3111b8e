// `naru explore` as the maintainer of a Go operator runs it: from the installed package, without root, on the files of go-operator/.
import assert from 'node:assert/strict';
import { chmod, cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import type { ExploreFailure, ExploreReport } from '@naru/naru';
import { pack } from '../e2e/tarball.ts';
import { UserProject } from '../e2e/user-project.ts';
import { buildGoOperator, skip } from './go-operator/build.ts';

const EXPLORE_TIMEOUT_MS = 1_800_000;
const DAMAGE = 'Secret/kuttl-test.one in ferry-system was created after the restart instead of in step 4 (03-create)';

interface Exploration extends Pick<ExploreReport, 'trials' | 'notReached' | 'warnings' | 'ignored'> {
  readonly failures: readonly (ExploreFailure & { readonly replayCommand: string })[];
}

interface Report {
  readonly ok: boolean;
  readonly tests: readonly [{ readonly name: string; readonly status: string; readonly exploration?: Exploration }];
}

await t.test('the installed command explores an operator from its manifests', { skip }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'naru-explore-command-'));
  t.teardown(async () => await rm(directory, { recursive: true, force: true }));
  await chmod(directory, 0o711);
  const user = await UserProject.create(directory, await pack(directory), async (user) => {
    await cp(join(import.meta.dirname, 'go-operator'), user.path('project'), { recursive: true });
    await buildGoOperator(user.path('project', 'manager'));
  });
  await user.npmInstall(['--global', `--prefix=${directory}`, '../naru.tgz']);

  const shell = async (line: string): ReturnType<UserProject['run']> =>
    await user.run(['sh', '-c', line], { timeoutMs: EXPLORE_TIMEOUT_MS, allowFailure: true });

  async function explore(
    rest: string,
    tests = 'recreate',
  ): Promise<{ code: number; stdout: string; stderr: string; report: Report; junit: string }> {
    const result = await shell(
      `naru explore ${tests} --install install.yaml --json report.json --junit report.xml ${rest}`,
    );
    const take = async (name: string): Promise<string> => {
      const text = await readFile(user.path('project', name), 'utf8').catch(() => assert.fail(result.stderr));
      await rm(user.path('project', name));
      return text;
    };
    return { ...result, report: JSON.parse(await take('report.json')) as Report, junit: await take('report.xml') };
  }

  await t.test('the correct operator passes every trial', async (t) => {
    const { code, stdout, stderr, report, junit } = await explore('-- ./manager');
    t.equal(code, 0, 'the exit status is 0', { stdout, stderr });
    t.match(stdout, /^PASS recreate /mu);
    const { trials, notReached, warnings, ignored } = report.tests[0].exploration ?? assert.fail(stdout + stderr);
    t.match(report, { ok: true, tests: [{ name: 'recreate', exploration: { failures: [] } }] });
    t.ok(trials > 10 * notReached.length, `${trials} trials, and ${notReached.length} faults not reached`);
    t.strictSame(warnings, []);
    t.strictSame(ignored, ['Secret/kuttl-test.one:data.key'], 'only the random key is ignored');
    t.match(junit, /<testcase /u);
    t.notMatch(junit, /<failure|<error/u);
  });

  await t.test('the planted bug passes as an ordinary test', async (t) => {
    const { code, stdout, stderr, report } = await explore('--faults none -- ./manager --trust-cache');
    t.match({ code, report }, { code: 0, report: { ok: true } }, 'it passes', { stdout, stderr });
  });

  await t.test('a sample is enough to find the planted bug, and the correct operator passes on it', async (t) => {
    const faulty = await explore('--budget failures=1 -- ./manager --trust-cache', 'samples');
    t.match(faulty, { code: 1, stdout: /^ +delete Secret\/default\.one: 200 {3}<- the damage$/mu });
    t.match(await explore('--budget trials=30 -- ./manager', 'samples'), {
      code: 0,
      stdout: /^0 of \d+ trials failed/mu,
    });
  });

  await t.test('the planted bug is found, and the printed command replays it', async (t) => {
    const { code, stdout, stderr, report, junit } = await explore('--budget failures=1 -- ./manager --trust-cache');
    t.match({ code, report }, { code: 1, report: { ok: false } }, 'it fails', { stdout, stderr });
    const [failure = assert.fail(stdout + stderr)] = report.tests[0].exploration?.failures ?? [];
    t.match(failure, { replay: { type: 'stale-list' }, differences: [DAMAGE] });
    t.match(stdout, /^ +delete Secret\/kuttl-test\.one: 200 {3}<- the damage$/mu);
    t.match(stdout, containing(`replay: ${failure.replayCommand}\n`));
    t.match(junit, /<failure [^]*Secret\/kuttl-test\.one/u);

    const replayed = await shell(failure.replayCommand);
    t.match(replayed, { code: 1, stdout: /^1 of 1 trials failed\.$/mu });
    for (const line of [failure.fault, ...failure.differences]) t.match(replayed.stdout, containing(line));
    const fixed = await shell(failure.replayCommand.replace(' --trust-cache', ''));
    t.match(fixed, { code: 0, stdout: /^0 of 1 trials failed\.$/mu }, 'without the bug, the same trial passes');
  });
});
