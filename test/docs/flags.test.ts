import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import t from 'tap';
import { componentMain } from '@naru/testkit';
import { components } from '../../packages/naru/src/supervisor/bundle.ts';
import { cliDoc, cliDocPath, flagsDoc, flagsDocPath } from '../../scripts/flags-doc.ts';

// It starts about forty processes, which is slow on a busy machine.
t.setTimeout(180_000);

await t.test('a bad flag ends every component with status 2 and the name of the flag', async (t) => {
  for (const component of components) {
    const { status, stderr, stdout } = spawnSync(process.execPath, [componentMain(component), '--no-such-flag=1'], {
      encoding: 'utf8',
      timeout: 20_000,
    });
    t.equal(status, 2, component);
    t.match(stderr, /unknown flag: --no-such-flag/u, component);
    t.notMatch(stderr + stdout, /^ {4}at /mu, `${component} shows no stack trace`);
  }
});

await t.test('the components know the flags that envtest and kubeadm pass', async (t) => {
  for (const [component, flag] of [
    ['apiserver', '--cert-dir=c'],
    ['kv-raft', '--feature-gates=InitialCorruptCheck=true'],
    ['scheduler', '--authentication-kubeconfig=k'],
    ['controller-manager', '--authentication-kubeconfig=k'],
    ['kubelet', '--config=k'],
  ] as const) {
    // The first unknown flag is reported, and nothing starts.
    const args = [componentMain(component), flag, '--no-such-flag=1'];
    const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 20_000 });
    t.match(stderr, /unknown flag: --no-such-flag/u, `${component} ${flag}`);
  }
});

await t.test('docs/flags.md matches the --help of the components', async (t) => {
  t.equal(await readFile(flagsDocPath, 'utf8'), await flagsDoc(), 'to update it: npm run docs');
});

await t.test('docs/cli.md matches the --help of every naru command', async (t) => {
  const page = await cliDoc();
  t.equal(await readFile(cliDocPath, 'utf8'), page, 'to update it: npm run docs');
  t.match(page, /^## naru up$[^]*^## naru pki$/mu, 'the commands were found in naru --help');
});
