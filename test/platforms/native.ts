// `node test/platforms/native.ts`: installs the package from a tarball and from the git URL, and runs the portable checks on this
// operating system. The hosted workflow runs it on macOS and Windows.
import { execSync } from 'node:child_process';
import { mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import manifest from '../../package.json' with { type: 'json' };
import { root, testFiles, writeProject } from './project.ts';

const directory = await realpath(await mkdtemp(join(tmpdir(), 'naru-')));
const env = { ...process.env, npm_config_allow_git: 'all', npm_config_audit: 'false' };
/** Through a shell, because npm is a batch file on Windows. */
const run = (line: string, cwd: string): unknown => execSync(line, { cwd, env, stdio: 'inherit' });

try {
  run(`npm pack --pack-destination "${directory}"`, root);
  const packed = await writeProject(directory);
  run(`npm install --save-dev ../naru-${manifest.version}.tgz`, packed);
  for (const file of Object.values(testFiles)) run(`node --test --test-reporter=tap ${file}`, packed);

  const cloned = await writeProject(join(directory, 'git'));
  run(`npm install --save-dev "git+${pathToFileURL(root).href}"`, cloned);
  run(`node --test --test-reporter=tap ${testFiles.testingGuide}`, cloned);
} finally {
  await rm(directory, { recursive: true, force: true, maxRetries: 5 });
}
