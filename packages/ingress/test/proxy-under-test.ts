// Lets the same tests run through nginx and HAProxy: a file chooses the proxy, and then imports them.
import type { NativeProxyName } from '@naru/node';
import type { NativeProxyChoice } from '../src/native/native-proxy.ts';

export const underTest: { nativeProxy?: NativeProxyChoice } = {};

export function chooseProxy(name: NativeProxyName, program: string): void {
  underTest.nativeProxy = { name, program, workers: 1 };
}
