// Compiles the Go programs of the tests, all with the same flags, so that they share the build cache.
import { runProgram } from '@naru/testkit';
import { ensureClientGo } from '../../scripts/programs.ts';

const TIMEOUT_MS = 900_000;
/** With an empty cache, a build takes longer than the test runner allows a file to be silent. */
const PROGRESS_MS = 60_000;

const toolchain = await ensureClientGo();
export const skip = toolchain === undefined && 'Go and client-go cannot be fetched; that needs micromamba and apt';

/** Runs `go build` or `go test`, unless the tests are skipped. */
export async function compileGo(
  command: 'build' | 'test',
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<void> {
  if (toolchain === undefined) return;
  using _progress = setInterval(() => process.stdout.write('# compiling a Go program\n'), PROGRESS_MS);
  const env = { ...toolchain.env, ...options.env };
  // Without optimizations, the compiler is faster.
  await runProgram(toolchain.go, [command, '-gcflags=all=-N -l', ...args], { ...options, env, timeoutMs: TIMEOUT_MS });
}
