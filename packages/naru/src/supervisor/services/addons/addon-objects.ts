/** What each built-in add-on writes to the API, and how to tell that from the objects of users and of its replacements. */
import {
  addonNames,
  addonRoles,
  apiServices,
  clusterRoleBindings,
  clusterRoles,
  defineResource,
  endpointSlices,
  ingressClasses,
  ingresses,
  isJsonObject,
  leases,
  LOAD_BALANCER_LEASE,
  roleBindings,
  roles,
  services,
  storageClasses,
  wellKnownLabels,
  type Addon,
  type KubeObject,
  type Resource,
} from '@naru/api';
import type { ListOptions } from '@naru/client';
import { DEFAULT_STORAGE_CLASS } from '@naru/embedded/cluster-defaults';

export interface AddonObjects extends ListOptions {
  readonly resource: Resource;
  /** Selects among the listed objects. Default: all. */
  readonly matches?: (object: KubeObject) => boolean;
  /** Set for users' objects, which are kept: the merge patch that removes the add-on's part of their status. */
  readonly status?: object;
}

/** The field managers that own a field. */
function managersOf({ metadata }: KubeObject, path: string): readonly (string | undefined)[] {
  const step = (fields: unknown, key: string): unknown => (isJsonObject(fields) ? fields[`f:${key}`] : undefined);
  return (metadata.managedFields ?? [])
    .filter(({ fieldsV1 }) => path.split('.').reduce<unknown>(step, fieldsV1) !== undefined)
    .map(({ manager }) => manager);
}

const writtenBy =
  (manager: string, path: string) =>
  (object: KubeObject): boolean => {
    const all = managersOf(object, path);
    return all.length > 0 && all.every((each) => each === manager);
  };

/** Applying a manifest or a chart over an object makes it the user's, even if that changes no field. */
const isApplied = ({ metadata: { annotations = {}, managedFields = [] } }: KubeObject): boolean =>
  managedFields.some(({ operation }) => operation === 'Apply') ||
  'kubectl.kubernetes.io/last-applied-configuration' in annotations ||
  'meta.helm.sh/release-name' in annotations;

export const ownedBy =
  (manager: string, path: string) =>
  (object: KubeObject): boolean =>
    writtenBy(manager, path)(object) && !isApplied(object) && managersOf(object, 'spec.selector').length === 0;

/** The API server also adds its rules to a user's role of the same name, so the owner of that field proves nothing. */
const isBootstrapped = ({ metadata }: KubeObject): boolean =>
  metadata.managedFields?.every(({ manager }) => manager === 'kube-apiserver') === true;

const named = (resource: Resource, name: string): AddonObjects => ({
  resource,
  namespace: resource.namespaced ? 'kube-system' : undefined,
  fieldSelector: `metadata.name=${name}`,
});

const slicesOf = ({ managedBy }: { readonly managedBy: string }): AddonObjects => ({
  resource: endpointSlices,
  labelSelector: `${wellKnownLabels.endpointSliceManagedBy}=${managedBy}`,
});

const addressesOf = (resource: Resource, manager: string): AddonObjects => ({
  resource,
  matches: writtenBy(manager, 'status.loadBalancer.ingress'),
  status: { loadBalancer: { ingress: null } },
});

const gatewayApi = (resource: string, kind: string, namespaced: boolean): Resource =>
  defineResource({ group: 'gateway.networking.k8s.io', resource, kind, model: kind, namespaced });

const { dns, ingress, gateway, metrics } = addonNames;
const CONTROLLERS = 'kube-controller-manager';
const INGRESS = 'naru-ingress';

const objects: Readonly<Record<Addon, readonly AddonObjects[]>> = {
  'cluster-dns': [
    { ...named(services, dns.service), matches: ownedBy('cluster-dns', 'spec.clusterIP') },
    slicesOf(dns),
    named(leases, dns.service),
  ],
  ingress: [
    { resource: ingressClasses, matches: ownedBy(INGRESS, 'spec.controller') },
    { resource: gatewayApi('gatewayclasses', 'GatewayClass', false), matches: ownedBy(INGRESS, 'spec.controllerName') },
    // Its own Service, and those of Gateways.
    { resource: services, matches: ownedBy(INGRESS, 'spec.ports') },
    slicesOf(ingress),
    slicesOf(gateway),
    named(leases, ingress.service),
    addressesOf(ingresses, INGRESS),
    {
      resource: gatewayApi('gateways', 'Gateway', true),
      matches: writtenBy(INGRESS, 'status.addresses'),
      status: { addresses: null, conditions: null, listeners: null },
    },
  ],
  'load-balancer': [addressesOf(services, CONTROLLERS), named(leases, LOAD_BALANCER_LEASE.name)],
  // These fields survive `kubectl apply` of upstream's manifest, and keep it from working.
  'metrics-server': [
    ...Object.values(metrics.apiServices).map((name) => ({
      ...named(apiServices, name),
      matches: writtenBy('metrics-server', 'spec.caBundle'),
    })),
    { ...named(services, metrics.service), matches: writtenBy('metrics-server', 'spec.externalName') },
  ],
  'storage-class': [{ ...named(storageClasses, DEFAULT_STORAGE_CLASS), matches: ownedBy(CONTROLLERS, 'provisioner') }],
};

export function objectsOf(addon: Addon): readonly AddonObjects[] {
  const policy = addonRoles[addon].flatMap((name) =>
    [clusterRoleBindings, roleBindings, clusterRoles, roles].map((resource) => ({
      ...named(resource, name),
      matches: isBootstrapped,
    })),
  );
  return [...policy, ...objects[addon]];
}
