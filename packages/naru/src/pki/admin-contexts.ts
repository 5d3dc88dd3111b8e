/** Keeps a context for each control-plane machine in the admin's kubeconfig, and leaves the user's own entries alone. */
import { isDeepStrictEqual } from 'node:util';
import type { Kubeconfig } from '@naru/component';
import { decodeYaml, encodeYaml } from '@naru/component/configuration';
import { CLUSTER_NAME } from '@naru/embedded/kubeconfig';
import { readPem, writePrivate } from './pem-files.ts';

const CA_FIELD = 'certificate-authority-data';

export interface NamedServer {
  readonly name: string;
  readonly server: string;
}

/** Pure. A machine's cluster and context are both named `naru-MACHINE`. */
export function withMachineContexts(config: Kubeconfig, machines: readonly NamedServer[]): Kubeconfig {
  const main = config.contexts.find(({ name }) => name === CLUSTER_NAME)?.context;
  const ca = config.clusters.find(({ name }) => name === main?.cluster)?.cluster[CA_FIELD];
  if (main === undefined || ca === undefined) return config;
  const { user = '' } = main;
  const wanted = machines.map(({ name, server }) => ({ name: `${CLUSTER_NAME}-${name}`, server }));
  const isWanted = (name: string): boolean => wanted.some((each) => each.name === name);
  const isOfMachine = (name: string): boolean =>
    name.startsWith(`${CLUSTER_NAME}-`) &&
    config.clusters.some((each) => each.name === name && each.cluster[CA_FIELD] === ca);
  const isKept = ({ name }: { readonly name: string }): boolean => !isWanted(name) && !isOfMachine(name);
  const byName = (a: { readonly name: string }, b: { readonly name: string }): number => a.name.localeCompare(b.name);
  const contexts = [
    ...config.contexts.filter(isKept),
    ...wanted.map(
      ({ name }) => config.contexts.find((each) => each.name === name) ?? { name, context: { cluster: name, user } },
    ),
  ].toSorted(byName);
  const clusters = [
    ...config.clusters.filter(isKept),
    ...wanted.map(({ name, server }) => ({ name, cluster: { server, [CA_FIELD]: ca } })),
  ].toSorted(byName);
  const hasCurrent = contexts.some(({ name }) => name === config['current-context']);
  return { ...config, clusters, contexts, ...(hasCurrent ? {} : { 'current-context': CLUSTER_NAME }) };
}

/** @param path a kubeconfig that is known to be valid */
export async function syncMachineContexts(path: string, machines: readonly NamedServer[]): Promise<void> {
  const text = (await readPem(path)) ?? '';
  if (machines.length === 0 && !text.includes(`name: ${CLUSTER_NAME}-`)) return;
  const before = decodeYaml(text).value as Kubeconfig;
  const after = withMachineContexts(before, machines);
  if (!isDeepStrictEqual(after, before)) await writePrivate(path, encodeYaml(after));
}
