import t from '@naru/testkit/tap';
import type { Ingress } from '@naru/api';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import { FIELD_MANAGER, StatusWriter, withOwnStatusFields } from '../src/status-writer.ts';

await t.test('status is written after a quiet period, or after the maximum delay', async (t) => {
  const clock = new VirtualClock();
  let ingress: Ingress = { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { uid: 'a' } };
  const handlers: ((object: Ingress) => void)[] = [];
  let binds = 0;
  await using writer = new StatusWriter({
    client: { update: async (_resource: unknown, written: Ingress) => (ingress = written) } as never,
    informers: {
      synced: async () => undefined,
      informer: () => ({
        list: () => [ingress],
        addHandlers: ({ updated }: { readonly updated: (object: Ingress) => void }) => handlers.push(updated),
      }),
    } as never,
    routing: { own: () => [ingress] } as never,
    instances: { isLeader: true, published: [{ ip: '127.0.0.1', ports: { http: 80 } }], onChange: () => undefined },
    loadBalancer: { service: undefined, published: [], onChange: () => undefined },
    openStandardPorts: async () => ++binds === 2,
    ingressClass: undefined,
    logger: silentLogger(),
    clock,
  });
  writer.start(new AbortController().signal);
  const changeEachSecond = async (seconds: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      ingress = { ...ingress, metadata: { uid: 'a', resourceVersion: String(clock.monotonic()) } };
      for (const changed of handlers) changed(ingress);
      await clock.advance(1000);
    }
  };
  const served = { loadBalancer: { ingress: [{ ip: '127.0.0.1' }] } };
  await changeEachSecond(5);
  t.equal(ingress.status, undefined);
  await clock.advance(2000);
  t.same(ingress.status, served);
  ingress = { ...ingress, status: {} };
  await changeEachSecond(18);
  t.same(ingress.status, {});
  await changeEachSecond(4);
  t.same(ingress.status, served);
  t.equal(binds, 1, 'a change does not retry ports 80 and 443');
  await clock.advance(120_000);
  t.equal(binds, 2, 'they are retried until they are bound');
});

await t.test("the cache keeps only the managedFields entry of this controller's address", async (t) => {
  const fieldsV1 = { 'f:status': { 'f:loadBalancer': { 'f:ingress': {} } } };
  const own = { manager: FIELD_MANAGER, fieldsV1 };
  const others = [
    { manager: 'other-controller', fieldsV1 },
    { manager: FIELD_MANAGER, fieldsV1: { 'f:metadata': {} } },
  ];
  const kept = (managedFields: typeof others): unknown =>
    withOwnStatusFields<Ingress>({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { managedFields } })
      .metadata.managedFields;
  t.strictSame(kept([...others, own]), [own]);
  t.equal(kept(others), undefined);
});
