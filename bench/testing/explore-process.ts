// A user's test process: explores one operator, and prints the figures as JSON. Its argument is an `Exploration` as JSON.
import assert from 'node:assert/strict';
import { pathToFileURL } from 'node:url';
import { bundleOf } from '@naru/bundler';
import type * as Naru from '@naru/naru';
import type { plantedBugs, Subject } from './subject.ts';

export interface Exploration {
  /** The root of the checkout whose bundles run the cluster. */
  readonly checkout: string;
  readonly subject: keyof typeof plantedBugs;
  /** The executable of the database operator. */
  readonly program: string;
  /** With a bug, the exploration ends at the first failure. Without one, every trial must pass. */
  readonly bug?: string;
  /** Default: the whole plan. */
  readonly trials?: number | undefined;
  /** Default: one, without the option `parallel`, which older commits refuse. */
  readonly clusters?: number;
}

const faults = ['refuse', 'lose-response', 'restart', 'lag-watch', 'expire-watch', 'stale-list'] as const;

const { checkout, subject, program, bug, trials, clusters } = JSON.parse(process.argv[2] ?? '') as Exploration;
const { identity, setUp }: Subject =
  subject === 'example'
    ? await (await import('./example-subject.ts')).exampleSubject(bug)
    : (await import('./database-subject.ts')).databaseSubject(program, bug);
const { startCluster } = (await import(pathToFileURL(bundleOf(checkout, 'index')).href)) as typeof Naru;
await using cluster = await startCluster({ nodes: 2 });
const prepared = await setUp(cluster);
await cluster.settle();

const [startMs, startCpu] = [performance.now(), process.cpuUsage()];
const report = await cluster.explore({
  ...prepared,
  identity,
  faults,
  ...(clusters !== undefined && { parallel: { clusters, setUp } }),
  budget: { trials, failures: 1 },
  onProgress: () => undefined,
});
const seconds = (performance.now() - startMs) / 1000;
const { user, system } = process.cpuUsage(startCpu);
if (bug === undefined) assert.ok(report.ok && report.unconfirmed.length === 0, report.summary);
process.stdout.write(
  JSON.stringify({ seconds, cpuSeconds: (user + system) / 1e6, trials: report.trials, found: report.failures.length }),
);
