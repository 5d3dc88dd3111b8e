// The runtime of a new cluster, on a mock host. test/runtimes/first-start.test.ts starts a real one.
import t, { type Test } from '@naru/testkit/tap';
import { UsageError } from '@naru/component';
import { RefusedError } from '../src/base/errors.ts';
import type { CommandContext } from '../src/base/terminal.ts';
import { withChosenRuntime } from '../src/machine/choose-runtime.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { ControlPlane } from '../src/machine/machine.ts';
import { resolveOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import { withoutResources } from '../src/nodes/node-host.ts';
import { defaultOptions, type ChosenOptions } from '../src/spec/options.ts';

interface Host {
  /** The contents of the data directory. */
  readonly files?: Parameters<Test['testdir']>[0];
  /** The result of the check of container nodes. */
  readonly error?: Error;
}

/** The kind of pods, whether they have egress, and the printed lines. */
async function choose(t: Test, given: ChosenOptions, { files = {}, error }: Host = {}): Promise<string> {
  const dataDir = t.testdir(files);
  const lines: string[] = [];
  const check = async (): Promise<void> => await (error && Promise.reject(error));
  const resolve = async (chosen: ChosenOptions): Promise<ControlPlane> => {
    const options = await resolveOptions(dataDir, chosen);
    validateOptions(options, { kv: false, endpoint: false, registryFlag: undefined });
    const cluster = describeCluster(options);
    return { ...cluster, nodes: { ...cluster.nodes, openHost: () => ({ ...withoutResources('mock'), check }) } };
  };
  const context = { dataDir, cwd: '/', env: {}, print: (line: string) => void lines.push(line) };
  const { nodes } = await withChosenRuntime(given, resolve, context as unknown as CommandContext);
  return [`${nodes.pods}${nodes.hasEgress ? ' with egress' : ''}`, ...lines].join(': ');
}

const unavailable = { error: new UsageError('missing runc') };

await t.test('a new cluster uses containerd with egress where that works, and otherwise processes', async (t) => {
  t.match(await choose(t, {}), /^containers with egress: using --runtime containerd --egress,/u);
  t.match(await choose(t, { egress: false }), /^containers: using --runtime containerd,/u);
  t.match(await choose(t, {}, unavailable), /^processes: using --runtime process \(containerd is not .* doctor`/u);
});

await t.test('flags that container nodes refuse select processes', async (t) => {
  t.match(await choose(t, { hostImages: 'busybox' }), /^processes: .*--host-images requires/u);
  t.match(await choose(t, { nodes: 300 }), /^processes: .*at most 250 nodes/u);
});

await t.test('a conflict with another cluster is an error, not a reason for another runtime', async (t) => {
  await t.rejects(choose(t, {}, { error: new RefusedError('in use') }), /in use/u);
});

await t.test('a named or saved runtime stays', async (t) => {
  t.equal(await choose(t, { runtime: 'process' }), 'processes');
  t.equal(await choose(t, { runtime: 'containerd' }), 'containers');
  t.equal(await choose(t, {}, { files: { 'cluster.json': JSON.stringify(defaultOptions) } }), 'processes');
});

await t.test('a store without options keeps the runtime that its directory shows', async (t) => {
  t.match(await choose(t, {}, { files: { 'kv-2': {} } }), /^processes: /u);
  const files = { 'kv-2': {}, 'containerd-1': {} };
  t.match(await choose(t, {}, { files }), /^containers with egress/u);
  await t.rejects(choose(t, {}, { files, ...unavailable }), /missing runc/u);
});
