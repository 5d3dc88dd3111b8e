// An emptyDir in memory, which is a tmpfs mount.
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Pod } from '@naru/api';
import type { Client } from '@naru/client';
import { mountsBelow, silentLogger, unmountBelow } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from 'tap';
import type { CsiVolumes } from '../src/csi/csi-volumes.ts';
import type { DownwardFacts } from '../src/plan/downward-api.ts';
import { ObjectCache } from '../src/pod/object-cache.ts';
import { PodVolumes } from '../src/volume/pod-volumes.ts';
import { ServiceAccountTokens } from '../src/volume/service-account-token.ts';

const folder = mkdtempSync(join(tmpdir(), 'kubelet-memory-volume-'));
t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 }));

const skip = process.getuid?.() !== 0 && 'only root can mount';
await t.test('a volume in memory is there again after the node was started anew', { skip }, async (t) => {
  const clock = new VirtualClock();
  const podsFolder = join(folder, 'mounted-pods');
  const client = {} as Client;
  const objects = new ObjectCache({ client, clock, logger: silentLogger(), onChange: () => undefined });
  const tokens = new ServiceAccountTokens({ client, clock });
  const csi: Partial<CsiVolumes> = { unmountPod: async () => {} };
  const volumes = new PodVolumes({
    podsFolder,
    client,
    objects,
    tokens,
    clock,
    isolates: true,
    csi: csi as CsiVolumes,
    localVolumes: { pathOf: () => '' },
  });
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'default', uid: 'u' },
    spec: {
      containers: [],
      securityContext: { fsGroup: 1234 },
      volumes: [{ name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } }],
    },
  };
  const facts = { pod, podIP: '', hostIP: '', node: undefined } as unknown as DownwardFacts;
  t.teardown(async () => await volumes.tearDown('u'));
  for (const time of ['first', 'again']) {
    const place = (await volumes.setUp(facts)).get('cache') ?? '';
    t.same(mountsBelow(podsFolder), [place], time);
    t.match(statSync(place), { gid: 1234 }, time);
    writeFileSync(join(place, 'kept'), '');
    await volumes.setUp(facts);
    t.same(readdirSync(place), ['kept'], 'it is not mounted twice');
    unmountBelow(podsFolder);
    t.same([mountsBelow(podsFolder), readdirSync(place)], [[], []]);
  }
});
