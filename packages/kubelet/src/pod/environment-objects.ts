import { namespaceOf, type ConfigMap, type Container, type Pod, type Secret, type Stored } from '@naru/api';
import type { ObjectCache } from '../object-cache.ts';
import { referencedObjects } from '../plan/environment.ts';

interface EnvironmentObjects {
  readonly configMap: (name: string) => ConfigMap | undefined;
  readonly secret: (name: string) => Secret | undefined;
}

/** Reads the ConfigMaps and Secrets that a container's environment refers to, and returns lookups by name. */
export async function readEnvironmentObjects(
  objects: Pick<ObjectCache, 'configMap' | 'secret'>,
  {
    pod,
    container,
    signal,
  }: { readonly pod: Stored<Pod>; readonly container: Container; readonly signal: AbortSignal },
): Promise<EnvironmentObjects> {
  const owner = { namespace: namespaceOf(pod), uid: pod.metadata.uid };
  const configMaps = new Map<string, ConfigMap | undefined>();
  const secrets = new Map<string, Secret | undefined>();
  const references = referencedObjects({ ...pod, spec: { containers: [container] } });
  for (const name of references.configMaps) configMaps.set(name, await objects.configMap(owner, name, signal));
  for (const name of references.secrets) secrets.set(name, await objects.secret(owner, name, signal));
  return { configMap: (name) => configMaps.get(name), secret: (name) => secrets.get(name) };
}
