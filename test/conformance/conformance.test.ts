// The conformance tests of Kubernetes 1.20: all of them on container nodes, and those that need no containers on hollow nodes too.
// FOCUS=REGEXP selects tests by name.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { conformanceFile, runE2eTests } from './e2e-program.ts';

/** The tests mostly wait, each in its own namespace, so this many programs share a cluster. */
const PROGRAMS = 8;
const focus = new RegExp(process.env['FOCUS'] ?? '', 'u');

/** These tests race with themselves or with the kubelet (see README.md), so they run when nothing else does. */
const isRacy = (name: string): boolean =>
  /concurrent watches in same order|lifecycle of Pods and PodStatus/u.test(name);
const isSerial = (name: string): boolean => name.includes('[Serial]');
const isParallel = (name: string): boolean => !isSerial(name) && !isRacy(name);

function readLists(...lists: readonly string[]): readonly string[] {
  return lists
    .flatMap((list) => readFileSync(join(import.meta.dirname, `${list}.txt`), 'utf8').split('\n'))
    .filter((line) => line !== '' && !line.startsWith('#') && focus.test(line));
}

type Run = (names: readonly string[], programs?: number) => Promise<void>;

/** Starts a cluster, and returns a function that runs tests on it. */
async function startCluster(stack: AsyncDisposableStack, runtime: 'containerd' | 'hollow'): Promise<Run> {
  const flags = ['--kv=1', '--apiservers=1', '--nodes=2', `--runtime=${runtime}`, '--legacy-tokens'];
  const cluster = stack.use(await ProcessCluster.start({ flags }));
  if (runtime === 'containerd') await cluster.naru('load', conformanceFile('images.tar'));
  const runShare = async (share: readonly string[]): Promise<void> => {
    for await (const { name, result, output } of runE2eTests(share, cluster.kubeconfig)) {
      if (result !== 'PASSED') t.comment(output);
      t.equal(result, 'PASSED', `${runtime}: ${name}`);
    }
  };
  return async (names, programs = 1) => {
    const shares = Map.groupBy(names, (_name, i) => i % programs);
    await Promise.all([...shares.values()].map(runShare));
  };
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
    await onContainers(all.filter(isParallel), PROGRAMS);
    await onHollow(containerless.filter(isParallel), PROGRAMS);
    await onHollow(containerless.filter(isSerial));
  };
  await Promise.all([runParallel(), onOtherContainers(all.filter(isSerial))]);
  await onContainers(all.filter(isRacy));
  await onHollow(containerless.filter(isRacy));
}
