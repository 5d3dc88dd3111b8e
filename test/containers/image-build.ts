import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const PROGRESS_INTERVAL_MS = 10_000;
const ERROR_LINES = 50;

/**
 * Runs a shell command that may take minutes. Samples of its output become TAP comments, so the runner ends the test only if the
 * command itself is silent. @throws Error with the end of the output if the command fails
 */
export async function runBuild(
  command: string,
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv; readonly signal?: AbortSignal } = {},
): Promise<void> {
  const child = spawn('sh', ['-ec', command], { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
  const lines: string[] = [];
  let printedMs = -Infinity;
  for (const stream of [child.stdout, child.stderr])
    createInterface(stream).on('line', (line) => {
      lines.push(line);
      if (line === '' || performance.now() - printedMs < PROGRESS_INTERVAL_MS) return;
      printedMs = performance.now();
      process.stdout.write(`# build: ${line}\n`);
    });
  const [code] = (await once(child, 'close')) as [number | null];
  if (code !== 0) throw new Error(`${command}: exit status ${code}\n${lines.slice(-ERROR_LINES).join('\n')}`);
}
