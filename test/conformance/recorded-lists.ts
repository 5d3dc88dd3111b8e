// The conformance tests of Kubernetes 1.20: all of them on container nodes, and those that need no containers on hollow nodes too.
// FOCUS=REGEXP selects tests by name.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { E2eProgram, isParallel, isRacy, isSerial } from './e2e-program.ts';

/** The tests mostly wait, each in its own namespace, so this many share a cluster. */
const CONCURRENCY = 8;
/** How much of a failed test's output is shown. */
const LINES_SHOWN = 300;
const focus = new RegExp(process.env['FOCUS'] ?? '', 'u');

const conformanceFile = (name: string): string => join(process.env['CONFORMANCE'] ?? '/opt/conformance', name);

function readLists(...lists: readonly string[]): readonly string[] {
  return lists
    .flatMap((list) => readFileSync(join(import.meta.dirname, `${list}.txt`), 'utf8').split('\n'))
    .filter((line) => line !== '' && !line.startsWith('#') && focus.test(line));
}

type Run = (names: readonly string[], concurrency?: number) => Promise<void>;

/** Starts a cluster, and returns a function that runs tests on it. */
async function startCluster(stack: AsyncDisposableStack, runtime: 'containerd' | 'hollow'): Promise<Run> {
  const program = await E2eProgram.open(conformanceFile('e2e.test'));
  const cluster = stack.use(await ProcessCluster.start({ flags: [...program.clusterFlags, `--runtime=${runtime}`] }));
  if (runtime === 'containerd') await cluster.naru('load', conformanceFile('images.tar'));
  return async (names, concurrency) =>
    await program.run(names, { kubeconfig: cluster.kubeconfig, concurrency }, ({ name, result, output }) => {
      if (result !== 'PASSED') t.comment(output.split('\n').slice(-LINES_SHOWN).join('\n'));
      t.equal(result, 'PASSED', `${runtime}: ${name}`);
    });
}

if (!['e2e.test', 'images.tar'].every((name) => existsSync(conformanceFile(name))))
  t.plan(0, 'the conformance tests are not built (see test/conformance/README.md)');
else if ((await ensureContainerd()) === undefined) t.plan(0, 'needs root and containerd');
else {
  const [all, containerless] = [readLists('slow', 'containers', 'api', 'hollow'), readLists('api', 'hollow')];
  await using stack = new AsyncDisposableStack();
  const onContainers = await startCluster(stack, 'containerd');
  // Serial tests need a cluster's nodes to themselves, but little CPU.
  const onOtherContainers = await startCluster(stack, 'containerd');
  const onHollow = await startCluster(stack, 'hollow');
  const runParallel = async (): Promise<void> => {
    await onContainers(all.filter(isParallel), CONCURRENCY);
    await onHollow(containerless.filter(isParallel), CONCURRENCY);
    await onHollow(containerless.filter(isSerial));
  };
  await Promise.all([runParallel(), onOtherContainers(all.filter(isSerial))]);
  await onContainers(all.filter(isRacy));
  await onHollow(containerless.filter(isRacy));
}
