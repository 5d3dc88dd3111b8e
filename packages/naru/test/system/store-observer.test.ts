// The observer tells a slow member from a failed one in real time.
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import type { CommandContext } from '../../src/base/terminal.ts';
import type { ControlPlane } from '../../src/machine/machine.ts';
import { ensureClusterPki } from '../../src/pki/cluster-pki.ts';
import { commonMethods } from '../../src/places/operations/common-methods.ts';
import { StoreObserver } from '../../src/store/observer/store-observer.ts';

const ANSWER_MS = 200;

/** @returns the server's URL */
async function serve(t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** @returns the directory of the certificates */
async function createPki(t: Test, server: string): Promise<string> {
  const pki = t.testdir();
  await ensureClusterPki({ dir: pki, kubeconfigDir: pki, server, apiserverHosts: [], storeMembers: [], nodes: [] });
  return pki;
}

async function startObserver(t: Test, server: string, storeEndpoints: readonly string[]): Promise<StoreObserver> {
  return await StoreObserver.start({ server, storeEndpoints, pki: await createPki(t, server) }, () => undefined);
}

await t.test('write probes stop for a store that is healthy but slow, and resume when it hangs', async (t) => {
  /** Status requests since the last write. */
  let polls = 0;
  let isHung = false;
  // Both the only member and the API.
  const server = await serve(t, ({ url, method }, response) => {
    const isPoll = url === '/v3/maintenance/status';
    if (isPoll) polls++;
    if (method === 'PATCH') polls = 0;
    if (isPoll && isHung) return;
    setTimeout(() => response.end(JSON.stringify({ header: { member_id: '1' }, leader: '1' })), ANSWER_MS);
  });
  await using observer = await startObserver(t, server, [server]);
  await eventually(() => polls >= 5 && observer.view.writes === undefined);
  isHung = true;
  await eventually(() => observer.view.writes !== undefined);
  t.match(observer.view.members, [{ up: false }]);
});

await t.test('write probes stop while a member stays silent, even if writes are slow', async (t) => {
  /** Status requests to the leader since the last write. */
  let polls = 0;
  let isHung = false;
  const status = (id: string): string => JSON.stringify({ header: { member_id: id }, leader: '1' });
  // Both the leader and the API.
  const server = await serve(t, ({ url, method }, response) => {
    const isPoll = url === '/v3/maintenance/status';
    if (isPoll) polls++;
    if (method === 'PATCH') polls = 0;
    setTimeout(() => response.end(status('1')), isPoll ? 0 : ANSWER_MS);
  });
  const follower = await serve(t, (_, response) => isHung || response.end(status('2')));
  await using observer = await startObserver(t, server, [server, follower]);
  isHung = true;
  await eventually(() => observer.view.writes?.state === 'succeed');
  await eventually(() => polls >= 3);
  t.match(observer.view, { members: [{ up: true }, { up: false }], writes: { state: 'succeed' } });
});

await t.test('naru watch follows members that join and leave', async (t) => {
  const member = async (id: string): Promise<string> =>
    await serve(t, (_, response) => response.end(JSON.stringify({ header: { member_id: id }, leader: '1' })));
  const [server, follower] = [await member('1'), await member('2')];
  const pki = await createPki(t, server);
  let storeEndpoints = [server];
  const lines: string[] = [];
  const stop = new AbortController();
  const access = {
    controlPlane: async () => await Promise.resolve({ server, storeEndpoints, pki } as unknown as ControlPlane),
    requireRunning: async () => await Promise.resolve(),
  };
  const context = { print: (line: string) => void lines.push(line), signal: stop.signal } as CommandContext;
  const watching = commonMethods(access as Parameters<typeof commonMethods>[0], context).watch({ json: false });
  t.teardown(() => stop.abort());
  const shows = async (text: string) => await eventually(() => lines.at(-1)?.includes(text) === true);
  await shows('1 of 1 members are up');
  storeEndpoints = [server, follower];
  await shows('2 of 2 members are up');
  storeEndpoints = [server];
  await shows('1 of 1 members are up');
  stop.abort();
  await watching;
  t.notMatch(lines.join('\n'), /down/u);
});
