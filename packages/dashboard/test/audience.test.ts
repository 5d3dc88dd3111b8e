import { EventEmitter } from 'node:events';
import t from '@naru/testkit/tap';
import { RestClient } from '@naru/client';
import { FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import { Audience, LINGER_MS } from '../src/audience.ts';
import type { ControlPlane } from '../src/index.ts';
import type { Update } from '../src/protocol.ts';

await t.test(
  'a page receives updates, and the recording stops a while after it was disconnected for its backlog',
  async (t) => {
    const clock = new VirtualClock();
    await using api = new FakeApiServer();
    await using client = new RestClient(api.access);
    let recordings = 0;
    const controlPlane: ControlPlane = {
      members: ['kv-1'],
      record: () => {
        recordings++;
        return { [Symbol.dispose]: () => recordings-- };
      },
      findings: async () => await Promise.resolve([]),
      memoryUse: async () => await Promise.resolve(undefined),
      processes: async () => await Promise.resolve([]),
    };
    await using audience = new Audience({ controlPlane, api: api.access, client }, testEnvironment({ clock }));
    const updates: Update[] = [];
    const page = Object.assign(new EventEmitter(), {
      bufferedAmount: 0,
      send: (message: Buffer) => updates.push(JSON.parse(String(message)) as Update),
      terminate: (): void => void page.emit('close'),
    });
    audience.add(page, {});
    await clock.advance(5000);
    t.type(
      updates.at(-1)?.controlPlane.stale?.sinceMs,
      'number',
      'without an acknowledged write, the objects are stale',
    );
    page.bufferedAmount = 17 * 1024 * 1024;
    await clock.advance(15_000);
    t.same([recordings, api.watchers], [1, 12], 'the history outlasts a slow reconnection');
    await clock.advance(LINGER_MS);
    t.same([recordings, api.watchers], [0, 0]);
  },
);
