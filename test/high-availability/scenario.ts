import { basename, join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import type { MachineCluster } from './machine-cluster.ts';

const logs = join(import.meta.dirname, '..', '..', '.cache', 'logs', basename(process.argv[1] ?? '', '.test.ts'));

/**
 * Runs steps that build on each other, as subtests. A failed assertion lets the scenario continue; an
 * exception ends it. After either, the processes' warnings are printed, and their logs stay in `.cache/logs`.
 */
export async function runScenario(
  t: Test,
  cluster: MachineCluster,
  steps: Readonly<Record<string, (t: Test) => Promise<void>>>,
): Promise<void> {
  const errors: Error[] = [];
  for (const [name, step] of Object.entries(steps)) {
    await t.test(name, async (t) => {
      await step(t).catch((error: Error) => errors.push(error));
      t.error(errors[0], 'the step completed');
      if (t.passing()) return;
      for (const line of await cluster.saveLogs(logs)) t.comment(line);
      t.comment(`the whole logs are in ${logs}`);
    });
    if (errors.length > 0) return;
  }
}

/** Durations are printed and not asserted, because they depend on the machine's load. */
export function printDuration(t: Test, what: string, ms: number): void {
  t.comment(`${what}: ${(ms / 1000).toFixed(1)} s`);
}
