import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import t, { type Test } from '@naru/testkit/tap';
import { applyJsonPatch, applyMergePatch, type JsonObject } from '@naru/api';
import { DynamicTls } from '@naru/component';
import { WriteProbe } from '../src/store/observer/write-probe.ts';

/** An API server with one Lease, whose versions the test can discard. */
async function leaseServer(t: Test) {
  const state = { versions: [] as JsonObject[], dropsResponse: false, uids: 0 };
  const apply = (method: string | undefined, body: unknown): number => {
    const current = state.versions.at(-1);
    if (method === 'POST')
      state.versions.push(applyMergePatch(body as JsonObject, { metadata: { uid: String(++state.uids) } }));
    else if (current === undefined) return 404;
    else if (method === 'PATCH')
      try {
        const next = Array.isArray(body)
          ? applyJsonPatch(structuredClone(current), body)
          : applyMergePatch(current, body);
        state.versions.push(next);
      } catch {
        return 422;
      }
    return 200;
  };
  const server = createServer((request, response) => {
    void json(request)
      .catch(() => undefined)
      .then((body) => {
        response.statusCode = apply(request.method, body);
        if (state.dropsResponse) response.destroy();
        else response.end(JSON.stringify(state.versions.at(-1) ?? {}));
      });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const probe = new WriteProbe(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, DynamicTls.of({}));
  t.teardown(async () => {
    await probe[Symbol.asyncDispose]();
    server.close().closeAllConnections();
  });
  const totals = { checked: 0, lost: 0, failed: 0 };
  const write = async (count: number): Promise<typeof totals> => {
    for (let i = 0; i < count; i++) {
      const { error, checked, lost } = await probe.write({ reconnect: false, signal: new AbortController().signal });
      totals.checked += checked;
      totals.lost += lost;
      totals.failed += error === undefined ? 0 : 1;
    }
    return totals;
  };
  return { state, write };
}

await t.test('acknowledged writes that the store forgets are counted as lost', async (t) => {
  const { state, write } = await leaseServer(t);
  t.strictSame(await write(10), { checked: 9, lost: 0, failed: 0 });
  state.versions.splice(-3);
  t.strictSame(await write(2), { checked: 11, lost: 3, failed: 0 });
});

await t.test('a write that was applied without a response is neither acknowledged nor lost', async (t) => {
  const { state, write } = await leaseServer(t);
  await write(5);
  state.dropsResponse = true;
  await write(1);
  state.dropsResponse = false;
  t.strictSame(await write(2), { checked: 6, lost: 0, failed: 1 });
});

await t.test('a Lease that another observer has deleted or recreated is not a loss', async (t) => {
  const { state, write } = await leaseServer(t);
  await write(5);
  state.versions = [];
  t.strictSame(await write(2), { checked: 5, lost: 0, failed: 0 });
  state.versions = [{ metadata: { uid: 'other', annotations: {} } }];
  t.strictSame(await write(2), { checked: 6, lost: 0, failed: 0 });
});
