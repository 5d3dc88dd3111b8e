import type { Test } from '@naru/testkit/tap';
import { runScenario, type ScenarioOptions } from './scenario.ts';

/** Runs a scenario with a fixed seed, and asserts that every fault happened and no guarantee was broken. */
export async function survive(t: Test, options: Omit<ScenarioOptions, 'seed'>): Promise<void> {
  const report = await runScenario({ seed: 1, faultMs: [600, 1600], ...options });
  t.same(report.problems, [], report.problems.join('\n'));
  t.ok(report.operations > 30 * options.faults.length, `${report.operations} operations`);
  t.ok(report.events > report.revisions, `${report.events} events delivered for ${report.revisions} revisions`);
  t.same(report.faults, options.faults);
  t.comment(JSON.stringify(report));
}
