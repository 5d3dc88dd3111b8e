import type { ChildProcess } from 'node:child_process';

/** Resolves when the child has ended, with `exit status N`, its signal, or why it could not start. */
export const describeExit = async (child: ChildProcess, event: 'exit' | 'close'): Promise<string> =>
  await new Promise((resolve) => {
    child.once('error', ({ message }) => resolve(message));
    child.once(event, (code: number | null, signal: string | null) => resolve(signal ?? `exit status ${code}`));
  });
