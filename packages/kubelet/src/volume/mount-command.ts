import { runProgram } from '@naru/node';

export async function runMount(...args: string[]): Promise<void> {
  await runProgram('mount', args);
}
