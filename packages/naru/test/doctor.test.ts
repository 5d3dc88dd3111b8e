import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { runNaru } from './run-command.ts';

const directory = t.testdir({
  empty: {},
  working: { docker: `#!/bin/sh\necho '{"OSType":"linux"}'\n` },
  denied: { docker: '#!/bin/sh\necho "permission denied while trying to connect" >&2\nexit 1\n' },
  old: { containerd: '#!/bin/sh\necho containerd github.com/containerd/containerd v1.4.13 abc\n' },
});
for (const program of ['working/docker', 'denied/docker', 'old/containerd'])
  await chmod(join(directory, program), 0o755);

/** Runs `naru doctor` with one directory on the PATH. @returns its exit status and output */
async function doctor(bin: string, ...argv: readonly string[]): Promise<string> {
  const given = { env: { PATH: join(directory, bin) }, cwd: directory };
  const { status, output } = await runNaru(['doctor', ...argv], given);
  return `${status} ${output.trimEnd()}`;
}

await t.test('each runtime is listed with its start command or its remedies', async (t) => {
  const output = await doctor('empty');
  t.match(output, /^0 process: available \(\S+ up --runtime process\)\n {2}- .*nginx do not run\n/u);
  t.match(output, /^hollow: available/mu);
  t.match(output, /^containerd: not available\n {2}- missing containerd, .*apt-get install containerd /mu);
  t.match(output, /^docker: not available\n {2}- docker is not installed/mu);
  for (const name of ['nginx', 'haproxy'])
    t.match(
      output,
      new RegExp(
        `^ingress through ${name}: (?:available .*--ingress-proxy|not available\n.*apt-get install) ${name}`,
        'mu',
      ),
    );
});

await t.test('with --runtime, the exit status tells whether that runtime is available', async (t) => {
  t.match(await doctor('working', '--runtime=docker'), /^0 docker: available \(\S+ up --runtime docker\)$/u);
  t.match(await doctor('denied', '--runtime=docker'), /^1 docker: not available\n.*usermod -aG docker/u);
});

await t.test('an installed containerd is checked, and not installed again', async (t) => {
  const output = await doctor('old', '--runtime=containerd');
  t.match(output, /is version 1\.4\.13: upgrade it/u);
  t.notMatch(output, /apt-get install[^\n]* containerd/u);
});
