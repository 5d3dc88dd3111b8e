/** Tells tools such as Tilt where to push images (KEP-1755). */
import { configMaps } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { localRegistry } from '../../../host/registries/registry-hosts.ts';
import type { ControlPlane } from '../../../machine/machine.ts';
import { adminClient } from '../../../state/admin-client.ts';
import { ownedBy } from './addon-objects.ts';

const name = 'local-registry-hosting';
const namespace = 'kube-public';
/** The client's default user agent. */
const FIELD_MANAGER = 'naru';

/** Writes the ConfigMap, or deletes it if there is no registry. One that the user has written stays as it is. */
export async function publishRegistry(client: Client, host: string | undefined): Promise<void> {
  const found = await unlessGone(client.get(configMaps, name, { namespace }));
  if (found !== undefined && !ownedBy(FIELD_MANAGER, 'data')(found)) return;
  if (host === undefined) {
    if (found !== undefined) await unlessGone(client.delete(configMaps, name, { namespace }));
    return;
  }
  const data = { 'localRegistryHosting.v1': `host: ${JSON.stringify(host)}\n` };
  if (found === undefined)
    await client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace }, data });
  else await client.update(configMaps, { ...found, data });
}

export async function announceLocalRegistry(
  { nodes, options, server }: ControlPlane,
  print: (line: string) => void,
): Promise<void> {
  if (nodes.relaysRegistries !== true) return;
  try {
    await using client = await adminClient(options.dataDir, server);
    await publishRegistry(client, localRegistry(options.registries ?? {}));
  } catch (error) {
    print(`warning: failed to update the ConfigMap ${namespace}/${name}; the next start retries: ${messageOf(error)}`);
  }
}
