import { join } from 'node:path';
import { compileGo } from '../go-compiler.ts';

export { skip } from '../go-compiler.ts';

/** Compiles the operator to `program`, unless its tests are skipped. */
export async function buildGoOperator(program: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  const sources = ['main.go', 'manager.go'].map((each) => join(import.meta.dirname, each));
  await compileGo('build', ['-o', program, ...sources], { env });
}
