/** Runs the programs of the long tests in this directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { env as hostEnv } from '../e2e/tarball.ts';

const TIMEOUT_MS = 1_800_000;

/** The totals of a run of `node --test --test-reporter=tap` in which every test passed. */
export const ALL_PASSED = /^# pass [1-9]\d*\n# fail 0\n# cancelled 0\n# skipped 0$/mu;

/** Runs a script and its arguments with their own mounts and network. No process outlives the script. */
export const isolated = (script: string): readonly string[] => [
  ...'unshare --map-root-user --net --pid --kill-child --mount-proc sh -ec'.split(' '),
  `ip link set lo up\n${script}`,
  'sh',
];

/** Passes the output on as comments, since the runner ends a silent test. @returns that output @throws Error for another exit status */
export async function runSlowly(
  [program = '', ...args]: readonly string[],
  { cwd, env, status = 0 }: { readonly cwd: string; readonly env?: NodeJS.ProcessEnv; readonly status?: number },
): Promise<string> {
  const child = spawn(program, args, {
    cwd,
    env: {
      ...hostEnv,
      npm_config_audit: 'false',
      npm_config_prefer_offline: 'true',
      npm_config_update_notifier: 'false',
      ...env,
    },
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  let output = '';
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on('line', (line) => {
      output += `${line}\n`;
      process.stdout.write(`# > ${line}\n`);
    });
  await once(child, 'close');
  if (child.exitCode !== status)
    throw new Error(`${program} exited with ${child.signalCode ?? child.exitCode}:\n${output}`);
  return output;
}
