// The installed `naru explore` on a fabric8 operator (clients/Mirror.java), whose informers watch over WebSocket.
import { chmod, cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import t from '@naru/testkit/tap';
import type { Result } from '@naru/testkit';
import { pack } from '../e2e/tarball.ts';
import { UserProject } from '../e2e/user-project.ts';
import { clientJars, compileJava, jdk, quickStart, skip } from './clients/java.ts';

await t.test('the installed command explores a fabric8 operator', { skip }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'naru-java-operator-'));
  t.teardown(async () => await rm(directory, { recursive: true, force: true }));
  await chmod(directory, 0o711);
  const user = await UserProject.create(directory, await pack(directory), async (user) => {
    const jars = await clientJars();
    await compileJava('Mirror.java', user.path('project'), jars);
    await cp(join(import.meta.dirname, 'clients', 'mirror'), user.path('project', 'mirror'), { recursive: true });
    // The user may not be able to read the checkout.
    await cp(jdk, user.path('jdk'), { recursive: true, verbatimSymlinks: true });
    for (const jar of jars) await cp(jar, user.path('project', 'lib', basename(jar)));
  });
  await user.npmInstall(['--global', `--prefix=${directory}`, '../naru.tgz']);
  const java = [user.path('jdk', 'bin', 'java'), ...quickStart, '-cp', '.:lib/*', 'Mirror'];
  const explore = async (flags: readonly string[], ...args: readonly string[]): Promise<Result> =>
    await user.run(['naru', 'explore', 'mirror', ...flags, '--', ...java, ...args], { allowFailure: true });

  const correct = await explore([]);
  t.comment(correct.stdout, correct.stderr);
  t.match(correct, { code: 0, stdout: /^0 of \d\d+ trials failed\.$/mu }, 'the correct operator passes');
  const planted = await explore(['--budget', 'failures=1'], '--only-seen-deletions');
  t.comment(planted.stdout, planted.stderr);
  t.match(planted, { code: 1, stdout: /ConfigMap watch missed the events from DELETED ConfigMap\/one.*Secret\/one/su });
});
