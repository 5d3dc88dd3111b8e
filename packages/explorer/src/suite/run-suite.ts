/** Starts a cluster, installs the manifests, and runs each test on it. */
import { setMaxListeners } from 'node:events';
import { pathToFileURL } from 'node:url';
import { isDns1123Label } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { UsageError } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import type { Cluster } from '@naru/testing-core';
import { OptionError } from '@naru/testing-core/calls';
import { Discovery, readManifests } from '@naru/testing-core/worker';
import { runCommands } from '../steps/commands.ts';
import type { Test } from '../steps/model.ts';
import type { Suite, SuiteTest } from '../steps/suite.ts';
import { assignCommands, type GivenOperator, type SuiteOperator } from './deployments.ts';
import {
  exploreTest,
  generated,
  runOnce,
  StartError,
  UpdateCrash,
  type Outcome,
  type Settings,
  type TestContext,
} from './explore-test.ts';
import { flagsByOption } from './flag-names.ts';
import type { TestResult } from './results.ts';
import { mostVariedFirst, SuiteBudget } from './suite-budget.ts';

export interface SuiteOptions extends Pick<
  TestContext,
  'changesMax' | 'clusters' | 'print' | 'remark' | 'replayCommand'
> {
  /** Paths, and the contents of stdin. */
  readonly install: readonly (string | Uint8Array)[];
  readonly operator: GivenOperator | undefined;
  /** Replaces the suite's, and is the default for the manifests. */
  readonly namespace: string | undefined;
  readonly hasFaults: boolean;
  readonly settings: Settings;
  readonly startCluster: () => Promise<Cluster>;
  readonly env: NodeJS.ProcessEnv;
  readonly isVerbose: boolean;
  readonly signal: AbortSignal;
}

/** A URL is never taken for manifest text. */
const sourceOf = (each: string | Uint8Array): object => (typeof each === 'string' ? pathToFileURL(each) : each);

async function ensureNamespaces(cluster: Cluster, names: Iterable<string | undefined>): Promise<void> {
  const existing = new Set((await cluster.list('Namespace')).map(({ metadata }) => metadata.name));
  for (const name of new Set(names).difference(existing))
    if (name) await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
}

/** Helm's output names a namespace, but leaves its creation to `helm install`. */
async function namespacesNamedIn(install: SuiteOptions['install']): Promise<(string | undefined)[]> {
  const manifests = await readManifests(
    install.map((each) => (typeof each === 'string' ? pathToFileURL(each).href : each)),
  );
  return manifests
    .map(({ object }) => object.metadata.namespace)
    .filter((each) => typeof each === 'string' && isDns1123Label(each).length === 0);
}

/** @param stack ends the suite's background commands, and the client */
async function prepare(
  cluster: Cluster,
  suite: Suite,
  options: SuiteOptions,
  stack: AsyncDisposableStack,
): Promise<{ readonly operator: SuiteOperator | undefined; readonly steps: TestContext['steps'] }> {
  const { kubeconfigPath } = cluster;
  const { namespace: defaultNamespace, namespace = suite.namespace } = options;
  const client = stack.use(new RestClient({ ...(await loadKubeconfig(kubeconfigPath)), userAgent: 'naru-explore' }));
  const done = stack.adopt(new AbortController(), (each) => each.abort());
  const signal = AbortSignal.any([options.signal, done.signal]);
  setMaxListeners(0, signal);
  const log = options.isVerbose ? options.remark : undefined;
  const steps = {
    client,
    discovery: new Discovery(client),
    kubeconfigPath,
    namespace,
    env: options.env,
    log,
    signal,
  };
  await ensureNamespaces(cluster, [defaultNamespace, ...(await namespacesNamedIn(options.install))]);
  await cluster.apply(suite.crdFiles.map(sourceOf));
  const installed = await cluster.apply(options.install.map(sourceOf), { defaultNamespace });
  const operator = options.operator && assignCommands(options.operator, installed);
  await cluster.apply(suite.manifestFiles.map(sourceOf), { defaultNamespace });
  await runCommands(suite.commands, { ...steps, namespace: 'default' });
  await ensureNamespaces(cluster, [namespace]);
  const standIns = [operator ?? []].flat().flatMap((each) => ('deployment' in each ? each.deployment : []));
  return { operator, steps: { ...steps, standIns } };
}

const headings = { passed: 'PASS', failed: 'FAIL', error: 'ERROR', skipped: 'SKIP' } as const;

function describeResult({ name, status, seconds, message }: TestResult): string {
  return [`${headings[status]} ${name} (${seconds}s)`, ...(message?.split('\n') ?? [])].join('\n  ');
}

function describeResults(results: readonly TestResult[]): string {
  const namesOf = (status: TestResult['status']): string[] =>
    results.filter((each) => each.status === status).map(({ name }) => name);
  const others = (['failed', 'error', 'skipped'] as const).filter((each) => namesOf(each).length > 0);
  return [
    `${namesOf('passed').length} of ${results.length} tests passed.`,
    ...others.map((each) => `  ${headings[each]} ${namesOf(each).join(', ')}`),
  ].join('\n');
}

/** Each test starts from the same objects. Rejects if the cluster cannot be prepared. */
export async function runSuite(suite: Suite, options: SuiteOptions): Promise<TestResult[]> {
  const { settings, print, signal } = options;
  const endMs = performance.now() + (settings.budget?.time ?? Infinity);
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await options.startCluster());
  const { operator, steps } = await prepare(cluster, suite, options, stack);
  const contextFor = (others: AsyncDisposableStack): TestContext => ({
    ...options,
    cluster,
    steps,
    prepare: async (other) => (await prepare(other, suite, options, others)).steps,
  });

  const results: TestResult[] = [];
  const isTimed = options.hasFaults && endMs !== Infinity;
  const budget = new SuiteBudget();
  const warnings: string[] = [];
  const warnOf = (test: Test): void => {
    warnings.push(...test.warnings);
    for (const each of test.warnings) options.remark(`${test.name}: warning: ${each}`);
  };
  let start: 'unknown' | 'works' | 'fails' = 'unknown';

  const run = async (given: SuiteTest): Promise<Outcome> => {
    if (given.isSkipped === true) return { status: 'skipped', message: 'it has skip: true' };
    if (start === 'fails') return { status: 'skipped', message: 'the operator cannot start' };
    if (performance.now() >= endMs && results.length > 0) return { status: 'skipped', message: 'beyond the budget' };
    await using others = new AsyncDisposableStack();
    const context = contextFor(others);
    const leftMs = endMs - performance.now();
    const test = await generated(given, operator, settings, context);
    warnOf(test);
    if (!options.hasFaults || operator === undefined) return await runOnce(test, operator, settings, context);
    if (!isTimed) return await exploreTest(test, operator, settings, context);
    const startMs = performance.now();
    // Generating the test is charged with at most half of the time.
    const time = Math.max(endMs - startMs, leftMs / 2, 1);
    const series = budget.seriesFor(time, suite.tests.length - results.length);
    const outcome = await exploreTest(
      test,
      operator,
      { ...settings, budget: { ...settings.budget, time }, series },
      context,
    );
    if (outcome.exploration !== undefined) budget.record(outcome.exploration, performance.now() - startMs, series);
    return outcome;
  };

  for (const test of isTimed ? mostVariedFirst(suite.tests) : suite.tests) {
    const startMs = performance.now();
    const outcome = await run(test).catch((error: unknown): Outcome => {
      // It would be the same for every test.
      if (error instanceof OptionError)
        throw new UsageError(`${flagsByOption[error.option] ?? error.option} ${error.problem}`);
      if (error instanceof StartError && start === 'unknown') start = 'fails';
      return { status: error instanceof UpdateCrash ? 'failed' : 'error', message: messageOf(error) };
    });
    signal.throwIfAborted();
    if (outcome.status !== 'skipped' && start === 'unknown') start = 'works';
    const result = { name: test.name, seconds: Math.round((performance.now() - startMs) / 100) / 10, ...outcome };
    results.push(warnings.length > 0 ? { ...result, warnings: warnings.splice(0) } : result);
    print(describeResult(result));
  }
  if (results.length > 1) print(describeResults(results));
  return results;
}
