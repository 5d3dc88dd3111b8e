import {
  namespaceOf,
  referencesOf,
  volumeSecretsOf,
  type GroupResource,
  type KubeObject,
  type PersistentVolume,
  type Pod,
  type ResourceSlice,
  type VolumeAttachment,
} from '@naru/api';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';

/** Tracks the objects related to each node: its pods, the objects they reference, and objects with its `spec.nodeName`. */
export class NodeGraph implements ObjectObserver {
  readonly resources: readonly GroupResource[] = [
    { group: '', resource: 'pods' },
    { group: '', resource: 'persistentvolumes' },
    { group: 'storage.k8s.io', resource: 'volumeattachments' },
    { group: 'resource.k8s.io', resource: 'resourceslices' },
    { group: 'certificates.k8s.io', resource: 'podcertificaterequests' },
  ];
  readonly #pods = new Map<string, { readonly node: string; readonly references: readonly string[] }>();
  /** Number of pods that reference an object, by node and then by `resource/namespace/name`. */
  readonly #counts = new Map<string, Map<string, number>>();
  /** The claim (`namespace/name`) and Secrets of each bound PersistentVolume, by volume name. */
  readonly #volumes = new Map<string, { readonly claim: string; readonly secrets: readonly string[] }>();
  /** The `spec.nodeName` of VolumeAttachments, ResourceSlices and PodCertificateRequests, by `resource/namespace/name`. */
  readonly #nodes = new Map<string, string>();

  observe({ type, resource: { resource }, object }: ObjectChange): void {
    const { name } = object.metadata;
    const namespace = namespaceOf(object);
    const isGone = type === 'DELETED';
    switch (resource) {
      case 'pods': {
        const key = `${namespace}/${name}`;
        this.#forgetPod(key);
        if (!isGone) this.#addPod(key, object);
        return;
      }
      case 'persistentvolumes':
        this.#volumes.delete(name);
        if (!isGone) this.#addVolume(name, object);
        return;
      default: {
        const { nodeName } = (object as KubeObject & Partial<VolumeAttachment | ResourceSlice>).spec ?? {};
        if (isGone || nodeName === undefined) this.#nodes.delete(`${resource}/${namespace}/${name}`);
        else this.#nodes.set(`${resource}/${namespace}/${name}`, nodeName);
      }
    }
  }

  /** Whether the object is assigned to the node or referenced by one of its pods. */
  isRelated(node: string, resource: string, namespace: string, name: string): boolean {
    switch (resource) {
      case 'pods':
        return this.#pods.get(`${namespace}/${name}`)?.node === node;
      case 'volumeattachments':
      case 'resourceslices':
      case 'podcertificaterequests':
        return this.#nodes.get(`${resource}/${namespace}/${name}`) === node;
      case 'persistentvolumes': {
        const volume = this.#volumes.get(name);
        return volume !== undefined && this.#has(node, `persistentvolumeclaims/${volume.claim}`);
      }
      default:
        return (
          this.#has(node, `${resource}/${namespace}/${name}`) || this.#isSecretOfVolume(node, resource, namespace, name)
        );
    }
  }

  #isSecretOfVolume(node: string, resource: string, namespace: string, name: string): boolean {
    if (resource !== 'secrets') return false;
    for (const { claim, secrets } of this.#volumes.values())
      if (secrets.includes(`${namespace}/${name}`) && this.#has(node, `persistentvolumeclaims/${claim}`)) return true;
    return false;
  }

  #has(node: string, reference: string): boolean {
    return (this.#counts.get(node)?.get(reference) ?? 0) > 0;
  }

  #addPod(key: string, pod: Pod): void {
    const node = pod.spec?.nodeName ?? '';
    if (node === '') return;
    const references = referencesOf(pod);
    this.#pods.set(key, { node, references });
    const counts = this.#counts.get(node) ?? new Map<string, number>();
    this.#counts.set(node, counts);
    for (const reference of references) counts.set(reference, (counts.get(reference) ?? 0) + 1);
  }

  #forgetPod(key: string): void {
    const known = this.#pods.get(key);
    if (known === undefined) return;
    this.#pods.delete(key);
    const counts = this.#counts.get(known.node);
    if (counts === undefined) return;
    for (const reference of known.references) {
      const left = (counts.get(reference) ?? 0) - 1;
      if (left > 0) counts.set(reference, left);
      else counts.delete(reference);
    }
    if (counts.size === 0) this.#counts.delete(known.node);
  }

  #addVolume(name: string, volume: PersistentVolume): void {
    const { claimRef } = volume.spec ?? {};
    if (claimRef === undefined) return;
    const claim = `${claimRef.namespace ?? ''}/${claimRef.name ?? ''}`;
    this.#volumes.set(name, { claim, secrets: volumeSecretsOf(volume) });
  }
}
