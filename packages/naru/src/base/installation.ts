/** Locates this naru installation: a checkout, which has the sources, or an installed package, which has only bundles. */
import { existsSync, realpathSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { naruVersion } from '@naru/component';
import { findProgram } from '@naru/node';
import { pathWord } from './shell.ts';

/** True when running from source, false when running from a bundle. */
export const isSource = import.meta.filename.endsWith('.ts');

/** The directory that contains `dist/` and `examples/`. */
export const root = join(import.meta.dirname, ...(isSource ? ['..', '..', '..', '..'] : ['..']));

/** The entry file of the CLI. */
export const commandFile = isSource ? join(import.meta.dirname, '..', 'main.ts') : import.meta.filename;

const sourceEntry = join(root, 'packages', 'naru', 'src', 'main.ts');
/** True in a checkout, also when it runs from its bundles. */
export const hasSources = existsSync(sourceEntry);
/** The entry file that a service runs. In a checkout it is not the bundle, which may be outdated by the next start. */
export const serviceEntry = hasSources ? sourceEntry : commandFile;

/** Defined in bundles: the commit, with `-dirty` if the working tree was modified, or ''. */
declare const NARU_COMMIT: string | undefined;

/** The version, followed by the short form of `commit` unless that is ''. */
export const versionWith = (commit: string): string =>
  commit === '' ? naruVersion : `${naruVersion} (${commit.replace(/^(\w{8})\w*/u, '$1')})`;

/** The version, with the commit that this bundle was built from if it is known. */
export const installedVersion = versionWith(typeof NARU_COMMIT === 'string' ? NARU_COMMIT : '');

const script = join(root, 'bin', 'naru.mjs');
/** Uses absolute paths, because sudo resets PATH, which may then include neither this Node nor naru. */
const scriptAsRoot = `sudo ${pathWord(process.execPath)} ${pathWord(script)}`;

/**
 * The command that runs this naru, for use in messages. It never uses npx: users also type it in other directories, where npx would
 * fetch and run an unrelated package of the same name.
 */
export function invocation({ cwd, env }: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }): string {
  // Ignore node_modules/.bin: npm adds it to PATH for scripts, but the user's shell does not have it.
  const path = (env['PATH'] ?? '').split(delimiter).filter((each) => !each.endsWith(join('node_modules', '.bin')));
  const found = findProgram('naru', path.join(delimiter));
  const isOnPath = found !== undefined;
  if (env['SUDO_USER'] !== undefined) return isOnPath ? 'sudo naru' : scriptAsRoot;
  // Beside a checkout or a project's dependency, the naru on the PATH may be another version.
  const isLocal = root === cwd || root === join(cwd, 'node_modules', 'naru');
  if (isOnPath && (!isLocal || realpathSync(found) === script)) return 'naru';
  return process.platform === 'win32' ? `node ${pathWord(script)}` : pathWord(script);
}

/** An error message unless the supervisor, which needs Unix signals and sockets, runs on the platform. */
export function unsupportedSystem(platform: NodeJS.Platform): string | undefined {
  if (platform === 'linux' || platform === 'darwin') return undefined;
  return [
    `this host runs ${platform === 'win32' ? 'Windows' : platform}, but a cluster of local processes needs Linux or macOS. Instead, you can:`,
    '  - start the cluster in a Docker container, with `naru up --runtime docker`',
    ...(platform === 'win32' ? ['  - run this command in WSL 2'] : []),
    '  - test an operator without Docker, with startCluster(), explore() or the explore command',
  ].join('\n');
}
