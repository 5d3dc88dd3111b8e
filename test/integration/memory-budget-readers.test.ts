// The API server's report of its memory budget, as the pod garbage collector and `naru status` read it.
import { RestClient } from '@naru/client';
import { freePort } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore } from '../../packages/apiserver/test/api-fixture.ts';
import { MemoryBudgetCheck } from '../../packages/controller-manager/src/pod-gc/memory-budget-check.ts';
import type { ProcessSpec } from '../../packages/naru/src/spec/process-spec.ts';
import { readMemoryUse } from '../../packages/naru/src/health/memory-use.ts';

const MIB = 2 ** 20;

const probe = {
  async fetch(url: string) {
    const response = await fetch(url, { headers: { authorization: 'Bearer admin' } });
    return { statusCode: response.status, text: await response.text() };
  },
};

/** What the readers find on an API server with this budget. */
async function readAt(store: Awaited<ReturnType<typeof startVirtualStore>>, memoryBudgetBytes: number | undefined) {
  const metricsAddress = { host: '127.0.0.1', port: await freePort() };
  await using api = await ApiFixture.start(store, {
    metricsAddress,
    ...(memoryBudgetBytes !== undefined && { memoryBudgetBytes }),
  });
  await api.server.caughtUp();
  await using admin = new RestClient({ server: api.url, bearerToken: 'admin' });
  const name = 'system:serviceaccount:kube-system:pod-garbage-collector';
  const client = admin.impersonating({ name, group: 'system:serviceaccounts' });
  const args = [`--metrics-bind-address=127.0.0.1:${metricsAddress.port}`];
  const apiserver = { role: 'apiserver', args } as Partial<ProcessSpec> as ProcessSpec;
  return {
    isExceeded: await new MemoryBudgetCheck({ client, clock: store.clock }).isExceeded(new AbortController().signal),
    atSecurePort: await readMemoryUse({ server: api.url, processes: [] }, probe),
    atMetricsPort: await readMemoryUse({ server: '', processes: [apiserver] }, probe),
    ofOtherUser: (await api.request('GET', '/memory-budget', { token: 'joe' })).status,
  };
}

await t.test('the readers of the memory budget understand the API server', slow, async (t) => {
  await using store = await startVirtualStore();
  const none = { isExceeded: false, atSecurePort: undefined, atMetricsPort: undefined, ofOtherUser: 403 };
  t.strictSame(await readAt(store, undefined), none);
  const ok = { budgetBytes: 100 * MIB, state: 'ok' };
  t.match(await readAt(store, 100 * MIB), { isExceeded: false, atSecurePort: ok, atMetricsPort: ok, ofOtherUser: 403 });
  const full = { budgetBytes: 1000, state: 'full' };
  t.match(await readAt(store, 1000), { isExceeded: true, atSecurePort: full, atMetricsPort: full });
});
