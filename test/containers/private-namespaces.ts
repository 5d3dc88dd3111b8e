import { spawnSync } from 'node:child_process';

const MARKER = 'NARU_TEST_UNSHARED';

/** Whether this process is the one that `rerunUnshared` has started. */
export const isUnshared = (): boolean => process.env[MARKER] !== undefined;

/**
 * Runs this test file again under `unshare` with these arguments, and exits with its status. In that second process it returns at
 * once. Call it before the first test.
 */
export function rerunUnshared(unshareArgs: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  if (isUnshared()) return;
  const command = [...unshareArgs, process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const { status } = spawnSync('unshare', command, {
    stdio: 'inherit',
    env: { ...process.env, ...env, [MARKER]: '1' },
  });
  process.exit(status ?? 1);
}

/** Continues in a network namespace that has only a loopback interface. */
export function enterPrivateNetwork(): void {
  rerunUnshared(['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']);
}
