// `npm run test:containerd-2`: the tests of container nodes on containerd 2, which supports image volumes and user namespaces.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { delimiter, join } from 'node:path';
import { ensureContainerd2 } from '../../scripts/programs.ts';

const tests = ['runtime-contract.test.ts', 'container-nodes.test.ts'].map((name) =>
  join(import.meta.dirname, '..', 'containers', name),
);
const script = join(import.meta.dirname, '..', '..', 'scripts', 'test.ts');
const path = [...(await ensureContainerd2()), process.env['PATH'] ?? ''].join(delimiter);
const env = { ...process.env, PATH: path };
for (const program of ['containerd', 'runc']) execFileSync(program, ['--version'], { env, stdio: 'inherit' });
const running = spawn(process.execPath, [script, ...tests], { env, stdio: 'inherit' });
const [code] = (await once(running, 'exit')) as [number | null];
process.exitCode = code ?? 1;
