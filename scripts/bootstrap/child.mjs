import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'];

export const say = (message) => process.stderr.write(`naru: ${message}\n`);

/** Runs a program, and forwards signals to it. @returns its exit status, and the last signal that was forwarded */
export async function runChild(program, args, options) {
  const child = spawn(program, args, options);
  let forwarded;
  const forward = (signal) => child.kill((forwarded = signal));
  for (const signal of SIGNALS) process.on(signal, forward);
  try {
    const [code, signal] = await once(child, 'exit');
    return { status: code ?? 128 + constants.signals[signal], forwarded };
  } finally {
    for (const signal of SIGNALS) process.off(signal, forward);
  }
}

/** Runs a step of the set-up, with its output on stderr. After a signal, this process exits with it. @throws Error if it fails */
export async function runStep(program, args, options) {
  const all = { stdio: ['ignore', 2, 2], ...options };
  // On Windows, npm is a batch file, which needs a shell.
  const { status, forwarded } = await (program === 'npm' && process.platform === 'win32'
    ? runChild([program, ...args].join(' '), [], { ...all, shell: true })
    : runChild(program, args, all));
  if (forwarded !== undefined) process.exit(128 + constants.signals[forwarded]);
  if (status !== 0) throw new Error(`${program} ${args[0]} failed with exit status ${status}`);
}
