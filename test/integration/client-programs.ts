/** kubectl and helm for one cluster. Their caches and settings go to `dir`, not to the user's home directory. */
import { join } from 'node:path';
import { runProgram, type Result } from '@naru/testkit';
import { ensureHelm } from '../../scripts/programs.ts';

interface KubectlOptions {
  readonly input?: string;
  readonly allowFailure?: boolean;
  readonly env?: NodeJS.ProcessEnv;
}

/** Splits at spaces, except inside `'…'`. */
const wordsOf = (line: string): string[] =>
  [...line.matchAll(/(?:'[^']*'|[^\s'])+/gu)].map(([word]) => word.replaceAll("'", ''));

export function clientPrograms(kubeconfig: string, dir: string) {
  const env = {
    ...process.env,
    KUBECONFIG: kubeconfig,
    KUBECACHEDIR: join(dir, 'cache'),
    HELM_CACHE_HOME: dir,
    HELM_CONFIG_HOME: dir,
    HELM_DATA_HOME: dir,
  };
  return {
    env,
    kubectl: async (line: string, options: KubectlOptions = {}): Promise<Result> =>
      await runProgram('kubectl', wordsOf(line), { ...options, env: { ...env, ...options.env } }),
    /** @returns helm's output */
    helm: async (line: string): Promise<string> =>
      (await runProgram(await ensureHelm(), wordsOf(line), { env, cwd: dir })).stdout,
  };
}
