/** An object's UID and coordinates. An owner reference is valid only if both identify the same object. */
import { parseApiVersion, type OwnerReference } from '@naru/api';

export interface Identity {
  readonly uid: string;
  /** Only the group is significant; the version is ignored. */
  readonly apiVersion: string;
  readonly kind: string;
  /** '' for cluster-scoped objects. */
  readonly namespace: string;
  readonly name: string;
}

/** The identity of a reference's owner. `namespace` is the dependent's. */
export function identityOf({ uid, apiVersion, kind, name }: OwnerReference, namespace: string): Identity {
  return { uid, apiVersion, kind, namespace, name };
}

/** A map key for the identity that ignores the API version. */
export function identityKey({ uid, apiVersion, kind, namespace, name }: Identity): string {
  return JSON.stringify([uid, parseApiVersion(apiVersion).group, kind, namespace, name]);
}

/** Whether a reference on an object in `namespace` points to `owner`. Any namespace may refer to a cluster-scoped owner. */
export function refersTo(reference: OwnerReference, namespace: string, owner: Identity): boolean {
  const from = owner.namespace === '' ? '' : namespace;
  return identityKey(identityOf(reference, from)) === identityKey(owner);
}

/** Formats an identity as in upstream's event messages. */
export function formatIdentity({ uid, apiVersion, kind, namespace, name }: Identity): string {
  return `[${apiVersion}/${kind}, namespace: ${namespace}, name: ${name}, uid: ${uid}]`;
}
