import { allContainers, namespaceOf, type Pod, type Stored, type Volume } from '@naru/api';
import { fieldValue, resourceValue, type DownwardFacts } from '../plan/downward-api.ts';
import { specOf } from '../plan/pod-spec.ts';
import type { ObjectCache } from '../object-cache.ts';
import type { Payload, ProjectedFile } from './atomic-writer.ts';
import type { ServiceAccountTokens } from './service-account-token.ts';

const DEFAULT_MODE = 0o644;

interface ProjectedFilesOptions {
  readonly objects: ObjectCache;
  readonly tokens: Pick<ServiceAccountTokens, 'token'>;
  /** Whether containers run as the users and groups in the pod's security context. */
  readonly isolates: boolean;
}

interface KeyToPath {
  readonly key: string;
  readonly path: string;
  readonly mode?: number;
}

interface ObjectSource {
  readonly kind: 'configmap' | 'secret';
  readonly name: string;
  readonly items: readonly KeyToPath[] | undefined;
  readonly optional: boolean;
  readonly defaultMode: number;
}

/** Computes the files of ConfigMap, Secret, downward API and projected volumes. */
export class ProjectedFiles {
  readonly #options: ProjectedFilesOptions;

  constructor(options: ProjectedFilesOptions) {
    this.#options = options;
  }

  /** Computes the volume's current files. @throws Error with upstream's message */
  async payloadOf(facts: DownwardFacts, volume: Volume, signal?: AbortSignal): Promise<Payload> {
    const { pod } = facts;
    const payload = new Map<string, ProjectedFile>();
    if (volume.configMap !== undefined) {
      const { name = '', items, optional = false, defaultMode = DEFAULT_MODE } = volume.configMap;
      await this.#object(pod, { kind: 'configmap', name, items, optional, defaultMode }, payload, signal);
    } else if (volume.secret !== undefined) {
      const { secretName: name = '', items, optional = false, defaultMode = DEFAULT_MODE } = volume.secret;
      await this.#object(pod, { kind: 'secret', name, items, optional, defaultMode }, payload, signal);
    } else if (volume.downwardAPI !== undefined) {
      const { items = [], defaultMode = DEFAULT_MODE } = volume.downwardAPI;
      addDownward(facts, items, defaultMode, payload);
    } else if (volume.projected !== undefined) await this.#projected(facts, volume.projected, payload, signal);
    return payload;
  }

  async #projected(
    facts: DownwardFacts,
    projected: NonNullable<Volume['projected']>,
    payload: Map<string, ProjectedFile>,
    signal?: AbortSignal,
  ): Promise<void> {
    const { defaultMode = DEFAULT_MODE, sources = [] } = projected;
    for (const { configMap, secret, downwardAPI, serviceAccountToken } of sources) {
      const base = { defaultMode };
      if (configMap !== undefined) {
        const { name = '', items, optional = false } = configMap;
        await this.#object(facts.pod, { ...base, kind: 'configmap', name, items, optional }, payload, signal);
      } else if (secret !== undefined) {
        const { name = '', items, optional = false } = secret;
        await this.#object(facts.pod, { ...base, kind: 'secret', name, items, optional }, payload, signal);
      } else if (downwardAPI !== undefined) addDownward(facts, downwardAPI.items ?? [], defaultMode, payload);
      else if (serviceAccountToken !== undefined) {
        const { audience, expirationSeconds, path } = serviceAccountToken;
        const token = await this.#options.tokens.token(facts.pod, { audience, expirationSeconds });
        payload.set(path, { data: Buffer.from(token), ...this.#tokenOwner(facts.pod, defaultMode) });
      }
    }
  }

  /** The mode and owner of a token file. As upstream, it is private to the containers' user if that user is known. */
  #tokenOwner(pod: Stored<Pod>, defaultMode: number): { readonly mode: number; readonly uid?: number } {
    const uid = this.#options.isolates ? onlyUser(pod) : undefined;
    if (uid !== undefined) return { mode: 0o600, uid };
    return { mode: this.#options.isolates && specOf(pod).securityContext?.fsGroup === undefined ? defaultMode : 0o600 };
  }

  async #object(
    pod: Stored<Pod>,
    source: ObjectSource,
    payload: Map<string, ProjectedFile>,
    signal?: AbortSignal,
  ): Promise<void> {
    const { kind, name, items, optional, defaultMode } = source;
    const data = await this.#data(pod, source, signal);
    if (data === undefined) {
      if (optional) return;
      throw new Error(`${kind} "${name}" not found`);
    }
    if (items === undefined) {
      for (const [key, value] of data) payload.set(key, { data: value, mode: defaultMode });
      return;
    }
    for (const { key, path, mode = defaultMode } of items) {
      const value = data.get(key);
      if (value !== undefined) payload.set(path, { data: value, mode });
      else if (!optional)
        throw new Error(
          `${kind === 'secret' ? 'references non-existent secret key' : 'configmap references non-existent config key'}: ${key}`,
        );
    }
  }

  async #data(
    pod: Stored<Pod>,
    { kind, name }: ObjectSource,
    signal?: AbortSignal,
  ): Promise<ReadonlyMap<string, Buffer> | undefined> {
    const reference = { namespace: namespaceOf(pod), uid: pod.metadata.uid };
    const decoded = (data: Readonly<Record<string, string>> | undefined): [string, Buffer][] =>
      Object.entries(data ?? {}).map(([key, value]) => [key, Buffer.from(value, 'base64')]);
    if (kind === 'secret') {
      const secret = await this.#options.objects.secret(reference, name, signal);
      return secret === undefined ? undefined : new Map(decoded(secret.data));
    }
    const configMap = await this.#options.objects.configMap(reference, name, signal);
    if (configMap === undefined) return undefined;
    const text = Object.entries(configMap.data ?? {}).map(([key, value]): [string, Buffer] => [
      key,
      Buffer.from(value),
    ]);
    return new Map([...text, ...decoded(configMap.binaryData)]);
  }
}

/** The runAsUser that all of a pod's containers share; undefined if it is unset or differs. */
function onlyUser(pod: Stored<Pod>): number | undefined {
  const ofPod = specOf(pod).securityContext?.runAsUser;
  const users = new Set(allContainers(pod.spec).map(({ securityContext }) => securityContext?.runAsUser ?? ofPod));
  return users.size === 1 ? [...users][0] : undefined;
}

type DownwardItems = NonNullable<NonNullable<Volume['downwardAPI']>['items']>;

function addDownward(
  facts: DownwardFacts,
  items: DownwardItems,
  defaultMode: number,
  payload: Map<string, ProjectedFile>,
): void {
  for (const { path, fieldRef, resourceFieldRef, mode = defaultMode } of items) {
    const value =
      fieldRef === undefined
        ? resourceFieldRef === undefined
          ? undefined
          : resourceValue(facts, resourceFieldRef)
        : fieldValue(facts, fieldRef.fieldPath);
    if (value === undefined) throw new Error(`unsupported downward API item for ${path}`);
    payload.set(path, { data: Buffer.from(value), mode });
  }
}
