import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Runs mount(8). @throws Error with the program's own message */
export async function runMount(...args: string[]): Promise<void> {
  try {
    await promisify(execFile)('mount', args);
  } catch (error) {
    const { stderr = '' } = error as { readonly stderr?: string };
    if (stderr === '') throw error;
    throw new Error(`mount ${args.join(' ')} failed: ${stderr.trim()}`, { cause: error });
  }
}
