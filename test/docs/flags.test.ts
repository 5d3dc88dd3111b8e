import { readFile } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { componentMain, runProgram } from '@naru/testkit';
import { components } from '@naru/bundler';
import { commandHelp, commands, usage } from '../../packages/naru/src/cli/dispatch.ts';
import { composeFile, composePaths } from '../../scripts/compose-variables.ts';
import { cliDocPath, flagsDoc, flagsDocPath } from '../../scripts/flags-doc.ts';

/** Flags that envtest and kubeadm pass. */
const upstreamFlags: Readonly<Record<string, readonly string[]>> = {
  apiserver: ['--cert-dir=c'],
  'kv-raft': ['--feature-gates=InitialCorruptCheck=true'],
  scheduler: ['--authentication-kubeconfig=k'],
  'controller-manager': ['--authentication-kubeconfig=k'],
  kubelet: ['--config=k'],
};

await t.test(
  "each component accepts envtest's and kubeadm's flags, and exits with status 2 for an unknown flag",
  slow,
  async (t) => {
    for (const component of components) {
      // The first unknown flag is reported, and nothing starts.
      const args = [componentMain(component), ...(upstreamFlags[component] ?? []), '--no-such-flag=1'];
      const { code, stderr, stdout } = await runProgram(process.execPath, args, { allowFailure: true });
      t.equal(code, 2, component);
      t.match(stderr, /unknown flag: --no-such-flag/u, component);
      t.notMatch(stderr + stdout, /^ {4}at /mu, `${component} shows no stack trace`);
    }
  },
);

await t.test('docs/reference/flags.md matches the --help of the components', slow, async (t) => {
  t.equal(await readFile(flagsDocPath, 'utf8'), await flagsDoc(), 'to update it: npm run docs');
});

// This reads the table of commands. test/compat/cli-reference.test.ts runs each command, which takes a process for each.
await t.test('docs/reference/cli.md has the help of every naru command', async (t) => {
  const blocks = (await readFile(cliDocPath, 'utf8')).match(/(?<=^```text\n).*?(?=\n```$)/gmsu);
  const helps = [usage(), ...commands.values().map((each) => commandHelp(each))].map((each) => each.trimEnd());
  t.strictSame(blocks, helps, 'to update it: npm run docs');
});

await t.test('the Compose files have the variable of every option', async (t) => {
  for (const path of composePaths)
    t.equal(await readFile(path, 'utf8'), await composeFile(path), 'to update it: npm run docs');
});
