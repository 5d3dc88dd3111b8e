/** Where naru itself is: a checkout, which runs the sources, or an installed package, which has bundles alone. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { hasProgram } from './machine/requirements.ts';

/** Whether the sources run; else it is a bundle. */
export const isSource = import.meta.filename.endsWith('.ts');

/** The folder that holds `dist/` and `examples/`. */
export const root = join(import.meta.dirname, ...(isSource ? ['..', '..', '..'] : ['..']));

/** The file that is the naru command. */
export const commandFile = isSource ? join(import.meta.dirname, 'main.ts') : import.meta.filename;

const script = join(root, 'bin', 'naru.mjs');
/** sudo replaces the PATH, so that neither this Node nor naru may be on it. */
const scriptAsRoot = `sudo ${process.execPath} ${script}`;

/**
 * What the user types in `cwd` to run this naru. It is `npx naru` only where npx finds it locally: naru is not published on npm, so
 * anywhere else npx would fetch and run an unrelated package.
 */
export function invocation({ cwd, env }: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }): string {
  // npm adds these folders for the scripts that it runs; the user's shell does not have them.
  const path = (env['PATH'] ?? '').split(delimiter).filter((each) => !each.endsWith(join('node_modules', '.bin')));
  const isOnPath = hasProgram('naru', path.join(delimiter));
  if (env['SUDO_USER'] !== undefined) return isOnPath ? 'sudo naru' : scriptAsRoot;
  if (root === cwd || root === join(cwd, 'node_modules', 'naru')) return 'npx naru';
  return isOnPath ? 'naru' : script;
}

/** The command, typed in `cwd`, that starts a cluster whose nodes pull and run images. Only a checkout has the compose file. */
export function imageClusterCommand(cwd: string): string {
  if (!existsSync(join(root, 'docker-compose.yml')))
    return `${scriptAsRoot} up --runtime containerd --egress --data-dir /var/lib/naru`;
  return root === cwd ? 'docker compose up' : `docker compose --project-directory ${root} up`;
}

/** Why this system runs no cluster; undefined where it does. The nodes' addresses, ports and processes are Linux's. */
export function unsupportedSystem(platform: NodeJS.Platform): string | undefined {
  return platform === 'linux'
    ? undefined
    : `naru up requires Linux, but this host runs ${platform}; use \`docker compose up\` in a checkout of naru instead`;
}

/** Where V8 keeps what it compiled, unless `env` says so. A package's own folder may belong to somebody else. */
export function compileCache(env: NodeJS.ProcessEnv): string {
  return env['NODE_COMPILE_CACHE'] ?? join(env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'naru', 'compile');
}
