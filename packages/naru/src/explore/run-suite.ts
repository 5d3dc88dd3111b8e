/** Starts a cluster, installs the manifests, and runs each test on it. */
import { setMaxListeners } from 'node:events';
import { pathToFileURL } from 'node:url';
import { loadKubeconfig, RestClient } from '@naru/client';
import { UsageError } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import type { Cluster, ClusterObject, OperatorCommand, OperatorDeployment } from '@naru/testing';
import { Discovery } from '@naru/testing/command';
import { runCommands } from '../kuttl/commands.ts';
import type { Suite } from '../kuttl/load-suite.ts';
import { startCluster } from '../library/start-cluster.ts';
import { exploreTest, inFlagTerms, runOnce, type Outcome, type Settings, type TestContext } from './explore-test.ts';
import type { TestResult } from './results.ts';

/** Without `deployment`, the command stands in for the only installed Deployment, if there is one. */
interface GivenOperator extends OperatorCommand {
  readonly deployment: string | undefined;
  readonly container: string | undefined;
}

export interface SuiteOptions extends Pick<TestContext, 'clusters' | 'print' | 'remark' | 'replayCommand'> {
  /** Paths, and the contents of stdin. */
  readonly install: readonly (string | Uint8Array)[];
  readonly operator: GivenOperator | undefined;
  readonly hasFaults: boolean;
  readonly settings: Settings;
  readonly nodes: number;
  readonly env: NodeJS.ProcessEnv;
  readonly isVerbose: boolean;
  readonly signal: AbortSignal;
}

/** A URL is never taken for manifest text. */
const sourceOf = (each: string | Uint8Array): object => (typeof each === 'string' ? pathToFileURL(each) : each);

/** @throws UsageError if the manifests have several Deployments, and none is named */
function withDeployment(
  given: GivenOperator,
  installed: readonly ClusterObject[],
): OperatorCommand | OperatorDeployment {
  const { deployment: named, container, ...operator } = given;
  if (named !== undefined) return { ...given, deployment: named };
  const deployments = installed.filter(({ apiVersion, kind }) => apiVersion === 'apps/v1' && kind === 'Deployment');
  const [deployment, ...others] = new Set(deployments.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`));
  if (others.length > 0)
    throw new UsageError(
      ["the manifests have several Deployments; name the operator's with --deployment:", deployment, ...others].join(
        '\n  ',
      ),
    );
  if (deployment === undefined && container !== undefined)
    throw new UsageError('--container needs a Deployment, but the manifests of --install have none');
  return deployment === undefined ? operator : { ...given, deployment };
}

/** @param stack ends the suite's background commands, and the client */
async function prepare(
  cluster: Cluster,
  suite: Suite,
  options: SuiteOptions,
  stack: AsyncDisposableStack,
): Promise<{ readonly operator: OperatorCommand | undefined; readonly steps: TestContext['steps'] }> {
  const { kubeconfigPath } = cluster;
  const { namespace, timeoutMs, dir: suiteDir } = suite;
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
    timeoutMs,
    suiteDir,
    env: options.env,
    log,
    signal,
  };
  await cluster.apply(suite.crdFiles.map(sourceOf));
  const installed = await cluster.apply(options.install.map(sourceOf));
  const operator = options.operator && withDeployment(options.operator, installed);
  await cluster.apply(suite.manifestFiles.map(sourceOf));
  await runCommands(suite.commands, { ...steps, dir: suiteDir, namespace: 'default' });
  if (!(await cluster.list('Namespace')).some(({ metadata }) => metadata.name === namespace))
    await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
  return { operator, steps };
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
  const cluster = stack.use(await startCluster({ nodes: options.nodes, signal }));
  const { operator, steps } = await prepare(cluster, suite, options, stack);
  const contextFor = (others: AsyncDisposableStack): TestContext => ({
    ...options,
    cluster,
    steps,
    prepare: async (other) => (await prepare(other, suite, options, others)).steps,
  });

  const results: TestResult[] = [];
  for (const test of suite.tests) {
    const startMs = performance.now();
    const run = async (): Promise<Outcome> => {
      await using others = new AsyncDisposableStack();
      const context = contextFor(others);
      if (!options.hasFaults || operator === undefined) return await runOnce(test, operator, settings, context);
      if (startMs >= endMs && results.length > 0) return { status: 'skipped', message: 'beyond the budget' };
      // The tests that are left share the time that is left.
      const shareMs = Math.max((endMs - startMs) / (suite.tests.length - results.length), 1);
      const budget = { ...settings.budget, time: shareMs === Infinity ? undefined : shareMs };
      return await exploreTest(test, operator, { ...settings, budget }, context);
    };
    const outcome = await run().catch((error: unknown): Outcome => {
      const message = inFlagTerms(messageOf(error));
      // It would be the same for every test.
      if (message.startsWith('--')) throw new UsageError(message);
      const hint = message.startsWith('without any fault, step ')
        ? "\nRun it with --faults none to see the operator's output."
        : '';
      return { status: 'error', message: message + hint };
    });
    signal.throwIfAborted();
    const result = { name: test.name, seconds: Math.round((performance.now() - startMs) / 100) / 10, ...outcome };
    results.push(result);
    print(describeResult(result));
  }
  if (results.length > 1) print(describeResults(results));
  return results;
}
