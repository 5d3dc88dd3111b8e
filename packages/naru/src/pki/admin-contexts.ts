/** Keeps the cluster's unique names, and a context for each control-plane machine, in the admin's kubeconfig. The user's entries stay. */
import { isDeepStrictEqual } from 'node:util';
import type { Kubeconfig } from '@naru/component';
import { decodeYaml, encodeYaml } from '@naru/component/configuration';
import { CLUSTER_NAME } from '@naru/embedded/kubeconfig';
import { withEntries } from './kubeconfig-entries.ts';
import { readPem, writePrivate } from './pem-files.ts';

const CA_FIELD = 'certificate-authority-data';

export interface NamedServer {
  readonly name: string;
  readonly server: string;
}

/** A machine's cluster and context are named `UNIQUE-MACHINE`, and also `naru-MACHINE`. */
function withMachineContexts(config: Kubeconfig, unique: string, machines: readonly NamedServer[]): Kubeconfig {
  const ca = config.clusters.find(({ name }) => name === unique)?.cluster[CA_FIELD] ?? '';
  const clusters = [unique, CLUSTER_NAME].flatMap((prefix) =>
    machines.map(({ name, server }) => ({ name: `${prefix}-${name}`, cluster: { server, [CA_FIELD]: ca } })),
  );
  const contexts = clusters.map(({ name }) => ({
    name,
    context: { cluster: name, user: name.startsWith(unique) ? unique : 'admin' },
  }));
  const isOfMachine = (name: string): boolean =>
    name !== unique &&
    name.startsWith(`${CLUSTER_NAME}-`) &&
    config.clusters.some((each) => each.name === name && each.cluster[CA_FIELD] === ca);
  const isKept = ({ name }: { readonly name: string }): boolean =>
    !isOfMachine(name) || clusters.some((each) => each.name === name);
  const kept = { ...config, clusters: config.clusters.filter(isKept), contexts: config.contexts.filter(isKept) };
  const hasCurrent = kept.contexts.some(({ name }) => name === config['current-context']);
  return { ...withEntries(kept, { clusters, contexts }), ...(!hasCurrent && { 'current-context': CLUSTER_NAME }) };
}

/**
 * @param path a kubeconfig that is known to be valid
 * @param machines undefined to leave their contexts as they are
 */
export async function syncAdminContexts(
  path: string,
  unique: Required<Kubeconfig>,
  machines: readonly NamedServer[] | undefined,
): Promise<void> {
  const before = decodeYaml((await readPem(path)) ?? '').value as Kubeconfig;
  const named = withEntries(before, unique);
  const after = machines === undefined ? named : withMachineContexts(named, unique['current-context'], machines);
  if (!isDeepStrictEqual(after, before)) await writePrivate(path, encodeYaml(after));
}
