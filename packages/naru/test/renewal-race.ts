import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import type { Test } from '@naru/testkit/tap';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { watchCredentials } from '../src/store/cluster-access.ts';

/** Checks that commands can read the cluster's credentials while they are renewed `renewals` times. */
export async function readDuringRenewals(t: Test, renewals: number): Promise<void> {
  const dataDir = t.testdir();
  const server = 'https://127.0.0.1:6443';
  const subjects = { apiserverHosts: ['localhost'], storeMembers: [], nodes: [] };
  const pki = { dir: join(dataDir, 'pki'), kubeconfigDir: dataDir, server, ...subjects, certificateValidityMs: 60_000 };
  await ensureClusterPki(pki);
  const renewed = new AbortController();
  const errors: string[] = [];
  const keys = new Set<string | undefined>();
  const endpoints = { server, storeEndpoints: [], pki: pki.dir };
  const read = async (): Promise<void> => {
    while (!renewed.signal.aborted)
      try {
        const { store } = await watchCredentials(endpoints, AbortSignal.abort());
        createSecureContext(store.current);
        keys.add(store.current.key);
      } catch (error) {
        errors.push((error as Error).message);
      }
  };
  const reading = Promise.all([read(), read()]);
  for (let i = 1; i <= renewals; i++)
    await ensureClusterPki({ ...pki, nowMs: Date.now() + i * pki.certificateValidityMs });
  renewed.abort();
  await reading;
  t.strictSame(errors, []);
  t.ok(keys.size > 1, 'the reads overlapped the renewals');
}
