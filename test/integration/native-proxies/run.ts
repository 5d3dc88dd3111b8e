import { join, relative } from 'node:path';
import type { NativeProxyName } from '@naru/node';
import { chooseProxy } from '../../../packages/ingress/test/proxy-under-test.ts';

const files = [
  ...[
    'server',
    'ingress-rules',
    'annotations',
    'protection',
    'restrictions',
    'backend-tls',
    'external-auth',
    'gateway',
    'tls',
  ].map((name) => `../../../packages/ingress/test/${name}.test.ts`),
  '../gateway-conformance.test.ts',
  '../ingress-go-client.test.ts',
  'messages.ts',
  'faults.ts',
  'routes.ts',
  'changes.ts',
];

export const longFiles = ['../../../packages/ingress/test/trusted-proxies.test.ts'];

/** Runs the Ingress and Gateway tests, and those of this directory, with nginx or HAProxy in front. `more` is for the long suite. */
export async function testThrough(name: NativeProxyName, program: string, more: readonly string[] = []): Promise<void> {
  chooseProxy(name, program);
  process.argv.splice(
    2,
    Infinity,
    ...[...more, ...files].map((each) => relative('.', join(import.meta.dirname, each))),
  );
  await import('../../../scripts/test-loader.ts');
}
