/** Helm's release Secrets, as an example of large values. */
import { randomBytes } from 'node:crypto';
import { NAMESPACE } from '../apiserver/objects.ts';
import { JSON_TYPE, PROTOBUF } from './client.ts';
import type { Costs } from './cost.ts';

const PATH = `/api/v1/namespaces/${NAMESPACE}/secrets`;
const RELEASES = 20;
/** Helm encodes the compressed release in base64, and JSON does so again, which makes 270 kB. */
const COMPRESSED_BYTES = 152_000;

export async function measureLargeValues(costs: Costs): Promise<void> {
  const releases = Array.from({ length: RELEASES }, () =>
    Buffer.from(randomBytes(COMPRESSED_BYTES).toString('base64')).toString('base64'),
  );
  const secret = (name: string, turn: number, status = 'pending-install'): object => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: `sh.helm.release.v1.${name}.v${turn}`, labels: { name, owner: 'helm', status } },
    type: 'helm.sh/release.v1',
    data: { release: releases[turn % RELEASES] },
  });
  for (const [name, accept] of Object.entries({ JSON: JSON_TYPE, protobuf: PROTOBUF })) {
    const release = name.toLowerCase();
    const count = 60;
    await costs.measure({
      title: `create a Helm release Secret of 270 kB in ${name}`,
      count,
      run: async (client, turn) =>
        await client.send({ method: 'POST', path: PATH, body: secret(release, turn), accept }),
    });
    await costs.measure({
      title: `update a Helm release Secret of 270 kB in ${name}`,
      count,
      run: async (client, turn) =>
        await client.send({
          method: 'PUT',
          path: `${PATH}/sh.helm.release.v1.${release}.v${turn}`,
          body: secret(release, turn, turn < RELEASES ? 'deployed' : 'superseded'),
          accept,
        }),
    });
    const selector = encodeURIComponent(`name=${release},status=deployed`);
    await costs.measure({
      title: `list ${RELEASES} Helm release Secrets in ${name} with gzip`,
      count: 5,
      run: async (client) => await client.send({ path: `${PATH}?labelSelector=${selector}`, accept }),
    });
  }
}
