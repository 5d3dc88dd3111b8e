// Which test files there are, in which suite, and in which order they are begun.
import { globSync } from 'node:fs';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');

/** What the patterns match, each file at the place of the first that does. */
function filesOf(...patterns: readonly string[]): readonly string[] {
  return [...new Set(patterns.flatMap((each) => globSync(`${each}.test.ts`, { cwd: root }).toSorted()))];
}

/** They run images or rules in the kernel, install the package, or are Kubernetes' conformance tests. The longest come first. */
export const systemTests = filesOf(
  'test/e2e/compose*',
  'test/e2e/stateful-apps',
  'test/interop/conformance*',
  'test/e2e/{autoscaling,containers*,egress,join,kernel-proxy*,landing,package,runtime-contract,topology,tour}',
  'test/interop/{kube-proxy,upstream-kubelet}',
);

/** They hold naru to a time, so no other test runs beside them. */
export const timedTests = filesOf('test/e2e/failover');

/** All others. The longest come first. */
export const ordinaryTests = filesOf(
  'test/e2e/demo',
  'test/*/*',
  'packages/*/test/{cluster,fuzz,simulation}/*',
  'packages/kubelet/test/*',
  '{packages/*,scripts}/test/**/*',
).filter((each) => !systemTests.includes(each) && !timedTests.includes(each));
