import { allContainers, namespaceOf, type Pod, type Stored, type Volume } from '@naru/api';
import { fieldValue, resourceValue, type DownwardFacts } from '../plan/downward-api.ts';
import { specOf } from '../plan/pod-spec.ts';
import type { ObjectCache } from '../object-cache.ts';
import type { Payload, ProjectedFile } from './atomic-writer.ts';
import { paced } from './paced.ts';
import type { ServiceAccountTokens } from './service-account-token.ts';
import type { PodCertificates } from './pod-certificates.ts';
import type { TrustAnchors } from './trust-anchors.ts';

const DEFAULT_MODE = 0o644;
const SOURCES_PER_TURN = 8;

interface ProjectedFilesOptions {
  readonly objects: Pick<ObjectCache, 'configMap' | 'secret'>;
  readonly tokens: Pick<ServiceAccountTokens, 'token'>;
  /** Only a kubelet has these. */
  readonly anchors?: Pick<TrustAnchors, 'pemOf'>;
  readonly certificates?: Pick<PodCertificates, 'credentials'>;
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
    } else if (volume.projected !== undefined) await this.#projected(facts, volume, payload, signal);
    return payload;
  }

  async #projected(
    facts: DownwardFacts,
    { name: volumeName, projected = {} }: Volume,
    payload: Map<string, ProjectedFile>,
    signal?: AbortSignal,
  ): Promise<void> {
    const { defaultMode = DEFAULT_MODE, sources = [] } = projected;
    const { pod } = facts;
    const { tokens, anchors, certificates } = this.#options;
    const addCredential = (path: string | undefined, text: string): void => {
      if (path !== undefined)
        payload.set(path, { data: Buffer.from(text), ...this.#credentialOwner(pod, defaultMode) });
    };
    for await (const [index, source] of paced([...sources.entries()], SOURCES_PER_TURN)) {
      const { configMap, secret, downwardAPI, serviceAccountToken, clusterTrustBundle, podCertificate } = source;
      const base = { defaultMode };
      if (configMap !== undefined) {
        const { name = '', items, optional = false } = configMap;
        await this.#object(pod, { ...base, kind: 'configmap', name, items, optional }, payload, signal);
      } else if (secret !== undefined) {
        const { name = '', items, optional = false } = secret;
        await this.#object(pod, { ...base, kind: 'secret', name, items, optional }, payload, signal);
      } else if (downwardAPI !== undefined) addDownward(facts, downwardAPI.items ?? [], defaultMode, payload);
      else if (serviceAccountToken !== undefined) {
        const { audience, expirationSeconds, path } = serviceAccountToken;
        addCredential(path, await tokens.token(pod, { audience, expirationSeconds }));
      } else if (clusterTrustBundle !== undefined) {
        if (anchors === undefined) throw new Error('a clusterTrustBundle projection needs a kubelet');
        addCredential(clusterTrustBundle.path, await anchors.pemOf(pod.metadata.uid, clusterTrustBundle));
      } else if (podCertificate !== undefined) {
        if (certificates === undefined) throw new Error('a podCertificate projection needs a kubelet');
        const { key, chain } = await certificates.credentials(pod, `${volumeName}/${index}`, podCertificate);
        addCredential(podCertificate.credentialBundlePath, key + chain);
        addCredential(podCertificate.keyPath, key);
        addCredential(podCertificate.certificateChainPath, chain);
      }
    }
  }

  /** The mode and owner of a token, key or certificate file. As upstream, it is private to the containers' user if that user is known. */
  #credentialOwner(pod: Stored<Pod>, defaultMode: number): { readonly mode: number; readonly uid?: number } {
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
    { kind, name, items }: ObjectSource,
    signal?: AbortSignal,
  ): Promise<ReadonlyMap<string, Buffer> | undefined> {
    const reference = { namespace: namespaceOf(pod), uid: pod.metadata.uid };
    const wanted = items && [...new Set(items.map(({ key }) => key))];
    const decoded = (
      data: Readonly<Record<string, string>> | undefined,
      encoding: BufferEncoding,
    ): [string, Buffer][] =>
      data === undefined
        ? []
        : (wanted ?? Object.keys(data))
            .filter((key) => Object.hasOwn(data, key))
            .map((key) => [key, Buffer.from(data[key] ?? '', encoding)]);
    if (kind === 'secret') {
      const secret = await this.#options.objects.secret(reference, name, signal);
      return secret === undefined ? undefined : new Map(decoded(secret.data, 'base64'));
    }
    const configMap = await this.#options.objects.configMap(reference, name, signal);
    if (configMap === undefined) return undefined;
    return new Map([...decoded(configMap.data, 'utf8'), ...decoded(configMap.binaryData, 'base64')]);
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
  // Many items may name one large field, such as the annotations.
  const fields = new Map<string, Buffer>();
  for (const { path, fieldRef, resourceFieldRef, mode = defaultMode } of items) {
    const value =
      fieldRef === undefined
        ? resourceFieldRef === undefined
          ? undefined
          : resourceValue(facts, resourceFieldRef)
        : (fields.get(fieldRef.fieldPath) ?? fieldValue(facts, fieldRef.fieldPath));
    if (value === undefined) throw new Error(`unsupported downward API item for ${path}`);
    const data = typeof value === 'string' ? Buffer.from(value) : value;
    if (fieldRef !== undefined) fields.set(fieldRef.fieldPath, data);
    payload.set(path, { data, mode });
  }
}
