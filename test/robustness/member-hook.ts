// Preloaded into a member. It injects disk delays and errors on the test's request, and can plant a bug that the test must find.
import fs from 'node:fs';
import { plantOf, sow } from '../../packages/kv-raft/test/simulation/planting.ts';

/** The message from the test. */
export interface DiskFault {
  readonly syncDelayMs: number;
  /** Fails writes and syncs. */
  readonly errorCode: string | undefined;
}

type Callback = (error: NodeJS.ErrnoException | null, ...rest: readonly unknown[]) => void;

let fault: DiskFault = { syncDelayMs: 0, errorCode: undefined };
process.on('message', (message: DiskFault) => {
  fault = message;
});
// The IPC channel must neither keep the member alive, nor stop it when the test exits.
process.channel?.unref();

/** Whether each write to the descriptor is a sync, too. */
function writesThrough(fd: unknown): boolean {
  if (process.platform !== 'linux') return false;
  const [, flags = '0'] = /^flags:\s+(\d+)/mu.exec(fs.readFileSync(`/proc/self/fdinfo/${String(fd)}`, 'utf8')) ?? [];
  return (Number.parseInt(flags, 8) & fs.constants.O_DSYNC) !== 0;
}

function wrap(name: 'write' | 'fdatasync' | 'fsync'): void {
  const original = fs[name] as (...args: readonly unknown[]) => void;
  const replacement = (...args: readonly unknown[]): void => {
    const [fd] = args;
    const callback = args.at(-1) as Callback;
    // Writes to stdout and stderr never fail.
    if (typeof fd === 'number' && fd > 2 && fault.errorCode !== undefined) {
      const { errorCode } = fault;
      const error = Object.assign(new Error(`${errorCode}: made by the test, ${name}`), { code: errorCode });
      process.nextTick(() => callback(error));
    } else if (fault.syncDelayMs > 0 && (name !== 'write' || writesThrough(fd)))
      setTimeout(() => original(...args), fault.syncDelayMs);
    else original(...args);
  };
  Object.assign(fs, { [name]: replacement });
}

for (const name of ['write', 'fdatasync', 'fsync'] as const) wrap(name);
const plant = process.env['NARU_ROBUSTNESS_PLANT'];
if (plant !== undefined) sow(plantOf(plant));
