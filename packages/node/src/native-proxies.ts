/** The proxies of a host that can carry the ingress's traffic. */
import { runProgram, type ProgramError } from './run-program.ts';

export const nativeProxies = ['nginx', 'haproxy'] as const;
export type NativeProxyName = (typeof nativeProxies)[number];

const versionsMin: Readonly<Record<NativeProxyName, string>> = { nginx: '1.22.0', haproxy: '2.6.0' };
const isAtLeast = (version: string, min: string): boolean => version.localeCompare(min, 'en', { numeric: true }) >= 0;

export interface FoundProxy {
  readonly program: string;
  /** Why a port without TLS accepts only HTTP/1, if so. */
  readonly withoutPlainHttp2: string | undefined;
  /** Why a client that offers both protocols gets HTTP/1.1, if so. */
  readonly avoidsHttp2: string | undefined;
}

/**
 * @param path the program; by default, it is searched on the PATH and in the directories that only root's PATH has
 * @throws Error with the remedy, if the program is missing, does not run or is too old
 */
export async function findProxy(name: NativeProxyName, path?: string): Promise<FoundProxy> {
  const remedy = `install ${name} ${versionsMin[name]} or later (on Debian: sudo apt-get install ${name})`;
  for (const program of path === undefined ? [name, `/usr/local/sbin/${name}`, `/usr/sbin/${name}`] : [path]) {
    const output = await runProgram(program, ['-v'], { timeoutMs: 30_000 }).catch((cause: ProgramError) => {
      // EACCES also results from a directory of the PATH that the user may not search.
      if (cause.code === 'ENOENT' || (cause.code === 'EACCES' && program === name)) return undefined;
      throw new Error(`${program} does not run: ${cause.reason}; ${remedy}`, { cause });
    });
    if (output === undefined) continue;
    const [, version] =
      /^(?:nginx version: \w+\/|HA-?Proxy version )(\d+\.\d+\.\d+)/mu.exec(output.stdout + output.stderr) ?? [];
    if (version === undefined || !isAtLeast(version, versionsMin[name]))
      throw new Error(
        `${program} has ${version === undefined ? 'an unknown version' : `version ${version}`}; ${remedy}`,
      );
    const isLimited = name === 'nginx' && !isAtLeast(version, '1.25.1');
    return {
      program,
      withoutPlainHttp2: isLimited
        ? `nginx ${version} serves HTTP/2 and gRPC only with TLS; 1.25.1 also serves them without`
        : undefined,
      avoidsHttp2:
        name === 'haproxy' && !isAtLeast(version, version.startsWith('3.0.') ? '3.0.11' : '3.2.0')
          ? `haproxy ${version} may present a truncated HTTP/2 response as complete, so it prefers HTTP/1.1, and leaves large uploads to the built-in proxy; 3.0.11 and 3.2 do neither`
          : undefined,
    };
  }
  throw new Error(`${path ?? name} was not found; ${remedy}`);
}
