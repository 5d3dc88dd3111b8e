/** NodeRestriction limits a kubelet to its own Node and pods. It checks object contents, which authorization cannot see. */
import {
  claimNameOf,
  csiDrivers,
  equalJson,
  isMirrorPod,
  mirrorAnnotation,
  namespaceOf,
  newNotFound,
  newUnknownError,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  referencedKind,
  serviceAccounts,
  signerNames,
  wellKnownLabels,
  type CertificateSigningRequest,
  type Node,
  type PersistentVolumeClaim,
  type Pod,
  type PodCertificateRequest,
  type ResourceSlice,
  type UnstructuredObject,
  type Unvalidated,
  type Volume,
} from '@naru/api';
import { parseCertificateRequest } from '@naru/component';
import { decide, type Authorizer } from '../authorization/authorizer.ts';
import { isNode, nodeNameOf } from '../authorization/node-authorizer.ts';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { objectNameOf, type AdmissionAttributes, type AdmissionPlugin } from '../registry/admission.ts';
import { refuse } from './refusal.ts';

interface Restriction {
  readonly attributes: AdmissionAttributes;
  /** Name of the requesting node. */
  readonly node: string;
  readonly store: StoredObjects;
  readonly authorizer: Authorizer | undefined;
}

/** Keyed by `resource.group`, or by the resource alone for the core group. */
const restrictions: Readonly<Record<string, ((request: Restriction) => void | Promise<void>) | undefined>> = {
  pods: restrictPods,
  nodes: restrictNodes,
  persistentvolumeclaims: restrictClaims,
  serviceaccounts: restrictTokens,
  'leases.coordination.k8s.io': restrictLeases,
  'csinodes.storage.k8s.io': ({ attributes, node }) => checkOwnName(attributes, node, 'CSINode'),
  'resourceslices.resource.k8s.io': restrictSlices,
  'certificatesigningrequests.certificates.k8s.io': restrictSigningRequests,
  'podcertificaterequests.certificates.k8s.io': restrictPodCertificates,
};

/** `authorizer` decides on token audiences that the pod does not reference. Without it, such token requests are rejected. */
export function nodeRestriction(authorizer: Authorizer | undefined): AdmissionPlugin {
  const restrictionOf = ({ group, resource }: AdmissionAttributes['resource']): (typeof restrictions)[string] =>
    restrictions[group === '' ? resource : `${resource}.${group}`];
  return {
    name: 'NodeRestriction',
    handles: (operation, resource) => operation !== 'CONNECT' && restrictionOf(resource) !== undefined,
    async admit(attributes, store) {
      const { user, resource } = attributes;
      if (!isNode(user)) return;
      const node = nodeNameOf(user);
      if (node === undefined)
        throw refuse(attributes, `could not determine node from user ${JSON.stringify(user.name)}`);
      await restrictionOf(resource)?.({ attributes, node, store, authorizer });
    },
  };
}

function restrictPods(request: Restriction): void {
  const { attributes, node, store } = request;
  const { operation, subresource, namespace, object } = attributes;
  const quoted = JSON.stringify(node);
  const isOwn = (): boolean => {
    const name = objectNameOf(attributes);
    const pod = (attributes.oldObject as Pod | undefined) ?? store.get(pods, namespace, name);
    if (pod === undefined) throw newNotFound(pods, name);
    return pod.spec?.nodeName === node;
  };
  const unexpected = `unexpected operation ${JSON.stringify(operation)}`;
  switch (subresource) {
    case '':
      if (operation === 'CREATE') restrictMirrorPod(request);
      else if (operation !== 'DELETE')
        throw refuse(attributes, `${unexpected}, node ${quoted} can only create and delete mirror pods`);
      else if (!isOwn())
        throw refuse(attributes, `node ${quoted} can only delete pods with spec.nodeName set to itself`);
      return;
    case 'status':
      if (operation !== 'UPDATE') throw refuse(attributes, unexpected);
      if (!isOwn())
        throw refuse(attributes, `node ${quoted} can only update pod status for pods with spec.nodeName set to itself`);
      restrictPodStatus(attributes, node, object);
      return;
    case 'eviction':
      if (operation !== 'CREATE') throw refuse(attributes, unexpected);
      if (!isOwn()) throw refuse(attributes, `node ${quoted} can only evict pods with spec.nodeName set to itself`);
      return;
    default:
      throw refuse(
        attributes,
        `unexpected pod subresource ${JSON.stringify(subresource)}, only 'status' and 'eviction' are allowed`,
      );
  }
}

/**
 * A node may create only mirror pods that are bound to it and owned by it, so that they cannot outlive it. They must not
 * reference other API objects, because that would give the node read access to those objects.
 */
function restrictMirrorPod({ attributes, node, store }: Restriction): void {
  const pod = attributes.object as Pod;
  const quoted = JSON.stringify(node);
  if (!isMirrorPod(pod))
    throw refuse(
      attributes,
      `pod does not have ${JSON.stringify(mirrorAnnotation)} annotation, node ${quoted} can only create mirror pods`,
    );
  if (pod.spec?.nodeName !== node)
    throw refuse(attributes, `node ${quoted} can only create pods with spec.nodeName set to itself`);
  const [owner, ...others] = pod.metadata.ownerReferences ?? [];
  if (others.length > 0)
    throw refuse(attributes, `node ${quoted} can only create pods with a single owner reference set to itself`);
  if (owner?.apiVersion !== 'v1' || owner.kind !== 'Node' || owner.name !== node)
    throw refuse(attributes, `node ${quoted} can only create pods with an owner reference set to itself`);
  if (owner.controller !== true)
    throw refuse(attributes, `node ${quoted} can only create pods with a controller owner reference set to itself`);
  if (owner.blockOwnerDeletion === true)
    throw refuse(attributes, `node ${quoted} must not set blockOwnerDeletion on an owner reference`);
  const uid = store.get(nodes, '', node)?.metadata.uid;
  if (uid === undefined) throw newNotFound(nodes, node);
  if (owner.uid !== uid) throw refuse(attributes, `node ${node} UID mismatch: expected ${owner.uid} got ${uid}`);
  const kind = referencedKind(pod);
  if (kind !== undefined) throw refuse(attributes, `node ${quoted} can not create pods that reference ${kind}`);
}

function restrictPodStatus(attributes: AdmissionAttributes, node: string, pod: Pod | undefined): void {
  const old = attributes.oldObject as Pod | undefined;
  const quoted = JSON.stringify(node);
  if (!equalJson(old?.metadata.labels ?? {}, pod?.metadata.labels ?? {}))
    throw refuse(attributes, `node ${quoted} cannot update labels through pod status`);
  if (!equalJson(old?.status?.resourceClaimStatuses ?? [], pod?.status?.resourceClaimStatuses ?? []))
    throw refuse(attributes, `node ${quoted} cannot update resource claim statues`);
  if (!equalJson(old?.status?.extendedResourceClaimStatus ?? {}, pod?.status?.extendedResourceClaimStatus ?? {}))
    throw refuse(attributes, `node ${quoted} cannot update extended resource claim status`);
}

/** Labels of the reserved domains that a kubelet may set on its own node. */
const ownLabels: ReadonlySet<string> = new Set([
  wellKnownLabels.hostname,
  wellKnownLabels.zone,
  wellKnownLabels.region,
  wellKnownLabels.betaZone,
  wellKnownLabels.betaRegion,
  'node.kubernetes.io/instance-type',
  wellKnownLabels.betaInstanceType,
  wellKnownLabels.os,
  wellKnownLabels.arch,
  wellKnownLabels.betaOs,
  wellKnownLabels.betaArch,
]);

function isRestrictedLabel(label: string): boolean {
  const [domain = ''] = label.includes('/') ? label.split('/', 1) : [''];
  const inDomain = (parent: string): boolean => domain === parent || domain.endsWith(`.${parent}`);
  if (!inDomain('kubernetes.io') && !inDomain('k8s.io')) return false;
  return !ownLabels.has(label) && !inDomain('kubelet.kubernetes.io') && !inDomain('node.kubernetes.io');
}

function restrictNodes({ attributes, node }: Restriction): void {
  const { operation, object, oldObject } = attributes;
  const name = objectNameOf(attributes);
  const quoted = JSON.stringify(node);
  if (name !== node) throw refuse(attributes, `node ${quoted} is not allowed to modify node ${JSON.stringify(name)}`);
  if (object === undefined) return;
  const labels = object.metadata.labels ?? {};
  const before = oldObject?.metadata.labels ?? {};
  const forbidden = [...new Set([...Object.keys(labels), ...Object.keys(before)])]
    .filter((key) => labels[key] !== before[key] && isRestrictedLabel(key))
    .toSorted()
    .join(', ');
  const { configSource, taints = [] } = (object as Node).spec ?? {};
  const old = (oldObject as Node | undefined)?.spec ?? {};
  if (operation === 'CREATE') {
    if (configSource !== undefined)
      throw refuse(attributes, `node ${quoted} is not allowed to create pods with a non-nil configSource`);
    if (forbidden !== '')
      throw refuse(attributes, `node ${quoted} is not allowed to set the following labels: ${forbidden}`);
    return;
  }
  if (configSource !== undefined && !equalJson(configSource, old.configSource))
    throw refuse(attributes, `node ${quoted} is not allowed to update configSource to a new non-nil configSource`);
  if (!equalJson(taints, old.taints ?? [])) throw refuse(attributes, `node ${quoted} is not allowed to modify taints`);
  if (!equalJson(object.metadata.ownerReferences ?? [], oldObject?.metadata.ownerReferences ?? []))
    throw refuse(attributes, `node ${quoted} is not allowed to modify ownerReferences`);
  if (forbidden !== '') throw refuse(attributes, `is not allowed to modify labels: ${forbidden}`);
}

/** PVC status fields that a kubelet may update after resizing a volume. */
const ownClaimStatus = ['capacity', 'conditions', 'allocatedResources', 'allocatedResourceStatuses'];

function restrictClaims({ attributes, node }: Restriction): void {
  const { operation, subresource, object, oldObject } = attributes;
  if (subresource !== 'status') throw refuse(attributes, 'may only update PVC status');
  if (operation !== 'UPDATE') throw refuse(attributes, `unexpected operation ${JSON.stringify(operation)}`);
  const rest = (claim: UnstructuredObject | undefined): unknown => {
    const { resourceVersion: _version, managedFields: _fields, ...metadata } = claim?.metadata ?? {};
    const status = Object.entries((claim as PersistentVolumeClaim | undefined)?.status ?? {});
    return { ...claim, metadata, status: Object.fromEntries(status.filter(([key]) => !ownClaimStatus.includes(key))) };
  };
  if (!equalJson(rest(object), rest(oldObject)))
    throw refuse(
      attributes,
      `node ${JSON.stringify(node)} is not allowed to update fields other than status.quantity and status.conditions`,
    );
}

type TokenRequestSpec = Unvalidated<'V1TokenRequestSpec'>;

async function restrictTokens(request: Restriction): Promise<void> {
  const { attributes, node, store } = request;
  if (attributes.operation !== 'CREATE' || attributes.subresource !== 'token') return;
  const spec = (attributes.object?.['spec'] ?? {}) as TokenRequestSpec;
  const { kind, apiVersion, name = '', uid = '' } = spec.boundObjectRef ?? {};
  if (kind !== 'Pod' || apiVersion !== 'v1' || name === '')
    throw refuse(attributes, 'node requested token not bound to a pod');
  if (uid === '') throw refuse(attributes, 'node requested token with a pod binding without a uid');
  const pod = store.get(pods, attributes.namespace, name);
  if (pod === undefined) throw newNotFound(pods, name);
  if (pod.metadata.uid !== uid)
    throw refuse(
      attributes,
      `the UID in the bound object reference (${uid}) does not match the UID in record. The object might have been deleted and then recreated`,
    );
  if (pod.spec?.nodeName !== node)
    throw refuse(attributes, 'node requested token bound to a pod scheduled on a different node');
  await restrictAudience(request, pod, spec.audiences ?? []);
}

/** A node may request a token only for an audience that the pod's volumes reference or that the authorizer allows. */
async function restrictAudience(
  { attributes, store, authorizer }: Restriction,
  pod: Pod,
  audiences: readonly string[],
): Promise<void> {
  if (audiences.length > 1) throw refuse(attributes, 'node may only request 0 or 1 audiences');
  const [audience = ''] = audiences;
  if ((pod.spec?.volumes ?? []).some((volume) => namesAudience(pod, volume, audience, store))) return;
  const { user, namespace, name, resource } = attributes;
  const asked = { user, verb: 'request-serviceaccounts-token-audience', isResourceRequest: true, path: '' };
  const { group, version } = resource;
  const verdict =
    authorizer === undefined
      ? undefined
      : await decide(authorizer, { ...asked, group, version, resource: audience, subresource: '', namespace, name });
  if (verdict?.decision !== 'allow')
    throw refuse(
      attributes,
      `${user.name} is not authorized to request tokens for audience ${JSON.stringify(audience)}`,
    );
}

function namesAudience(pod: Pod, volume: Volume, audience: string, store: StoredObjects): boolean {
  const isProjected = (volume.projected?.sources ?? []).some(
    ({ serviceAccountToken }) => serviceAccountToken !== undefined && (serviceAccountToken.audience ?? '') === audience,
  );
  if (isProjected) return true;
  const driver = volume.csi?.driver ?? driverOfClaim(pod, volume, store);
  if (driver === undefined) return false;
  const { tokenRequests = [] } = store.get(csiDrivers, '', driver)?.spec ?? {};
  return tokenRequests.some((each) => each.audience === audience);
}

function driverOfClaim(pod: Pod, volume: Volume, store: StoredObjects): string | undefined {
  const claim = store.get(persistentVolumeClaims, namespaceOf(pod), claimNameOf(pod, volume) ?? '');
  return store.get(persistentVolumes, '', claim?.spec?.volumeName ?? '')?.spec?.csi?.driver;
}

function restrictLeases({ attributes, node }: Restriction): void {
  if (attributes.namespace !== 'kube-node-lease')
    throw refuse(attributes, 'can only access leases in the "kube-node-lease" system namespace');
  checkOwnName(attributes, node, 'node lease');
}

function checkOwnName(attributes: AdmissionAttributes, node: string, what: string): void {
  if (objectNameOf(attributes) !== node)
    throw refuse(attributes, `can only access ${what} with the same name as the requesting node`);
}

function restrictSlices({ attributes, node }: Restriction): void {
  const { operation, object, oldObject } = attributes;
  const slice = (operation === 'CREATE' ? object : oldObject) as ResourceSlice | undefined;
  if (operation !== 'UPDATE' && slice?.spec.nodeName !== node)
    throw refuse(
      attributes,
      `can only ${operation.toLowerCase()} ResourceSlice with the same NodeName as the requesting node`,
    );
}

const kubeletSigners: readonly string[] = [signerNames.kubeletServing, signerNames.kubeletClient];

function restrictSigningRequests({ attributes, node }: Restriction): void {
  if (attributes.operation !== 'CREATE') return;
  const { spec } = attributes.object as unknown as CertificateSigningRequest;
  if (!kubeletSigners.includes(spec.signerName)) return;
  let requested;
  try {
    ({ requested } = parseCertificateRequest(spec.request));
  } catch (error) {
    throw refuse(attributes, `unable to parse csr: ${(error as Error).message}`);
  }
  if (requested.commonName !== `system:node:${node}`)
    throw refuse(attributes, `can only create a node CSR with CN=system:node:${node}`);
}

/** A node may request a certificate only for a pod that it runs, with that pod's identity. */
async function restrictPodCertificates({ attributes, node, store, authorizer }: Restriction): Promise<void> {
  const { operation, subresource, namespace, user, resource } = attributes;
  if (operation !== 'CREATE') throw refuse(attributes, `unexpected operation ${operation}`);
  if (subresource !== '') throw refuse(attributes, `unexpected subresource ${subresource}`);
  const { spec } = attributes.object as PodCertificateRequest;
  const podName = JSON.stringify(`${namespace}/${spec.podName}`);
  if (spec.nodeName !== node)
    throw refuse(
      attributes,
      `PodCertificateRequest.Spec.NodeName="${spec.nodeName}", which is not the requesting node "${node}"`,
    );
  // The cache may be behind the kubelet, so this error is one that it retries.
  const checkUid = (
    kind: string,
    object: { readonly metadata: { readonly uid: string } } | undefined,
    uid: string,
  ): void => {
    if (object?.metadata.uid !== uid)
      throw newUnknownError(
        `PodCertificateRequest for pod ${podName} names ${kind} UID "${uid}", which is not the current one`,
      );
  };
  const pod = store.get(pods, namespace, spec.podName);
  checkUid('node', store.get(nodes, '', node), spec.nodeUID);
  checkUid('pod', pod, spec.podUID);
  if (pod?.spec?.nodeName !== node)
    throw refuse(attributes, `pod ${podName} is not running on node "${node}" named in the PodCertificateRequest`);
  if (isMirrorPod(pod)) throw refuse(attributes, `pod ${podName} is a mirror pod`);
  const account = spec.serviceAccountName;
  if (account !== pod.spec.serviceAccountName)
    throw refuse(
      attributes,
      `PodCertificateRequest for pod ${podName} contains serviceAccountName ("${account}") that differs from running pod ("${pod.spec.serviceAccountName ?? ''}")`,
    );
  checkUid('service account', store.get(serviceAccounts, namespace, account), spec.serviceAccountUID);
  const sources = (pod.spec.volumes ?? []).flatMap(({ projected }) => projected?.sources ?? []);
  if (sources.some(({ podCertificate }) => podCertificate?.signerName === spec.signerName)) return;
  const verdict =
    authorizer &&
    (await decide(authorizer, {
      user,
      verb: 'request-serviceaccounts-podcertificate-signer',
      isResourceRequest: true,
      path: '',
      group: resource.group,
      version: resource.version,
      resource: spec.signerName.replaceAll('/', ':'),
      subresource: '',
      namespace,
      name: account,
    }));
  if (verdict?.decision !== 'allow')
    throw refuse(
      attributes,
      `pod ${podName} does not mount a podCertificate projected volume for signer "${spec.signerName}"`,
    );
}
