/** Starts a cluster, installs the manifests, and runs each test on it. */
import { setMaxListeners } from 'node:events';
import { pathToFileURL } from 'node:url';
import { loadKubeconfig, RestClient } from '@naru/client';
import { UsageError } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import type { Cluster, ClusterObject, OperatorCommand, OperatorDeployment } from '@naru/testing-core';
import { OptionError } from '@naru/testing-core/calls';
import { Discovery } from '@naru/testing-core/worker';
import { runCommands } from '../steps/commands.ts';
import type { Suite } from '../steps/model.ts';
import { exploreTest, runOnce, type Outcome, type Settings, type TestContext } from './explore-test.ts';
import { flagsByOption } from './flag-names.ts';
import type { TestResult } from './results.ts';

/** Without `deployment`, the command stands in for the only installed Deployment, if there is one. */
interface GivenOperator extends OperatorCommand {
  readonly deployment: string | undefined;
  readonly container: string | undefined;
  readonly outsideServices: readonly string[] | undefined;
}

export interface SuiteOptions extends Pick<TestContext, 'clusters' | 'print' | 'remark' | 'replayCommand'> {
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

/** @throws UsageError if the manifests have several Deployments, and none is named */
function withDeployment(
  given: GivenOperator,
  installed: readonly ClusterObject[],
): OperatorCommand | OperatorDeployment {
  const { deployment: named, container, outsideServices, ...operator } = given;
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
  if (deployment === undefined && outsideServices !== undefined)
    throw new UsageError(
      "--outside-service needs a Deployment in --install; without one, the command has the host's network",
    );
  return deployment === undefined ? operator : { ...given, deployment };
}

async function ensureNamespace(cluster: Cluster, name: string): Promise<void> {
  if (!(await cluster.list('Namespace')).some(({ metadata }) => metadata.name === name))
    await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
}

/** @param stack ends the suite's background commands, and the client */
async function prepare(
  cluster: Cluster,
  suite: Suite,
  options: SuiteOptions,
  stack: AsyncDisposableStack,
): Promise<{ readonly operator: OperatorCommand | undefined; readonly steps: TestContext['steps'] }> {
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
  if (defaultNamespace !== undefined) await ensureNamespace(cluster, defaultNamespace);
  await cluster.apply(suite.crdFiles.map(sourceOf));
  const installed = await cluster.apply(options.install.map(sourceOf), { defaultNamespace });
  const operator = options.operator && withDeployment(options.operator, installed);
  await cluster.apply(suite.manifestFiles.map(sourceOf), { defaultNamespace });
  await runCommands(suite.commands, { ...steps, namespace: 'default' });
  await ensureNamespace(cluster, namespace);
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
  const cluster = stack.use(await options.startCluster());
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
    for (const each of test.warnings) options.remark(`${test.name}: warning: ${each}`);
    const run = async (): Promise<Outcome> => {
      if (test.isSkipped === true) return { status: 'skipped', message: 'it has skip: true' };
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
      // It would be the same for every test.
      if (error instanceof OptionError)
        throw new UsageError(`${flagsByOption[error.option] ?? error.option} ${error.problem}`);
      return { status: 'error', message: messageOf(error) };
    });
    signal.throwIfAborted();
    const result = { name: test.name, seconds: Math.round((performance.now() - startMs) / 100) / 10, ...outcome };
    results.push(test.warnings.length > 0 ? { ...result, warnings: test.warnings } : result);
    print(describeResult(result));
  }
  if (results.length > 1) print(describeResults(results));
  return results;
}
