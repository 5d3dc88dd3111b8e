import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { ensureClientGo } from '../../../scripts/programs.ts';

const BUILD_TIMEOUT_MS = 900_000;

const toolchain = await ensureClientGo();
export const skip = toolchain === undefined && 'Go and client-go cannot be fetched; that needs micromamba and apt';

/** Compiles the operator to `program`, unless its tests are skipped. */
export async function buildGoOperator(program: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  if (toolchain === undefined) return;
  const sources = ['main.go', 'manager.go'].map((each) => join(import.meta.dirname, each));
  // The compiler flags are those of client-go.test.ts, so that both share the build cache.
  const build = ['build', '-gcflags=all=-N -l', '-o', program, ...sources];
  await runProgram(toolchain.go, build, { env: { ...toolchain.env, ...env }, timeoutMs: BUILD_TIMEOUT_MS });
}
