/**
 * Limits the ingress, cluster-dns and metrics-server to the objects that they own. RBAC cannot: it does not see the name of an
 * object that is being created, and the names of EndpointSlices and of Gateways' Services are not known in advance.
 */
import {
  addonNames,
  controllerOf,
  equalJson,
  services,
  wellKnownLabels,
  type KubeObject,
  type Service,
} from '@naru/api';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { objectNameOf, type AdmissionAttributes, type AdmissionPlugin } from '../registry/admission.ts';
import { specOf } from '../registry/strategies/spec-of.ts';
import { refuse } from './refusal.ts';

const { dns, ingress, gateway, metrics } = addonNames;

interface Addon {
  /** The name of its Service and its Lease in kube-system. */
  readonly service: string;
  /** A user's Service in kube-system, for which it may write EndpointSlices. */
  readonly loadBalancer?: string;
  /** The managed-by labels of its EndpointSlices. */
  readonly managers: readonly string[];
  readonly servesGateways?: true;
}

const addons: ReadonlyMap<string, Addon> = new Map([
  ['system:cluster-dns', { service: dns.service, managers: [dns.managedBy] }],
  [
    'system:ingress',
    {
      service: ingress.service,
      loadBalancer: ingress.loadBalancer,
      managers: [ingress.managedBy, gateway.managedBy],
      servesGateways: true,
    },
  ],
  ['system:metrics-server', { service: metrics.service, managers: [] }],
]);

// Safe regex: it has a fixed maximum length.
const gatewayServiceName = new RegExp(`${gateway.serviceSuffix}(?:-[a-z\\d]{1,8})?$`, 'u');

type Check = (addon: Addon, attributes: AdmissionAttributes, store: StoredObjects) => boolean | Promise<boolean>;

/** Whether an add-on may make a write, for each resource that RBAC does not limit enough. */
const checks: ReadonlyMap<string, Check> = new Map<string, Check>([
  ['services.', ownsService],
  ['endpointslices.discovery.k8s.io', ownsSlice],
  ['endpoints.', (addon, write, store) => namesGatewayService(addon, { ...write, name: objectNameOf(write) }, store)],
  ['leases.coordination.k8s.io', (addon, write) => isOwnName(addon, write.namespace, objectNameOf(write))],
  [
    'apiservices.apiregistration.k8s.io',
    (_addon, write) => Object.values<string>(metrics.apiServices).includes(objectNameOf(write)),
  ],
  ['ingressclasses.networking.k8s.io', (_addon, write) => specField(write, 'controller') === ingress.controller],
  [
    'gatewayclasses.gateway.networking.k8s.io',
    (_addon, write) => specField(write, 'controllerName') === gateway.controller,
  ],
]);

/** It completes the add-ons' roles, so it cannot be disabled. */
export const addonRestriction: AdmissionPlugin = {
  name: 'AddonRestriction',
  handles: (_operation, { resource, group }, subresource) => subresource === '' && checks.has(`${resource}.${group}`),
  async validate(attributes, store) {
    const { user, resource } = attributes;
    const addon = addons.get(user.name);
    const check = checks.get(`${resource.resource}.${resource.group}`);
    if (addon !== undefined && (await check?.(addon, attributes, store)) !== true)
      throw refuse(attributes, `user ${JSON.stringify(user.name)} may write only its own ${resource.resource}`);
  },
};

const specField = ({ object }: AdmissionAttributes, field: string): unknown =>
  object && specOf<Record<string, unknown>>(object)[field];

const isOwnName = ({ service }: Addon, namespace: string, name: string): boolean =>
  namespace === 'kube-system' && name === service;

function isGatewayService({ servesGateways }: Addon, service: KubeObject | undefined): boolean {
  if (servesGateways !== true || service === undefined) return false;
  return controllerOf(service)?.kind === 'Gateway' && gatewayServiceName.test(service.metadata.name ?? '');
}

function ownsService(addon: Addon, attributes: AdmissionAttributes): boolean {
  const { namespace, object, oldObject } = attributes;
  const [ips, oldIps] = [object, oldObject].map((each) => (each as Service | undefined)?.spec?.externalIPs ?? []);
  // An external IP would attract the traffic for any address (CVE-2020-8554).
  if (ips?.length !== 0 && !equalJson(ips, oldIps)) return false;
  if (isOwnName(addon, namespace, objectNameOf(attributes))) return true;
  return [object, oldObject].every((each) => each === undefined || isGatewayService(addon, each));
}

async function ownsSlice(addon: Addon, attributes: AdmissionAttributes, store: StoredObjects): Promise<boolean> {
  const { namespace, object, oldObject } = attributes;
  const managerOf = ({ metadata }: KubeObject): string =>
    metadata.labels?.[wellKnownLabels.endpointSliceManagedBy] ?? '';
  const serviceOf = ({ metadata }: KubeObject): string => metadata.labels?.[wellKnownLabels.serviceName] ?? '';
  const isManaged = (slice: KubeObject): boolean => addon.managers.includes(managerOf(slice));
  if (object === undefined) return oldObject !== undefined && isManaged(oldObject);
  const name = serviceOf(object);
  // An add-on repairs its slice after a user has removed labels from it.
  const isUnclaimed = (slice: KubeObject): boolean => managerOf(slice) === '' && [name, ''].includes(serviceOf(slice));
  if (!isManaged(object) || (oldObject !== undefined && !isManaged(oldObject) && !isUnclaimed(oldObject))) return false;
  if (namespace === 'kube-system' && name === addon.loadBalancer) return true;
  return isOwnName(addon, namespace, name) || (await namesGatewayService(addon, { namespace, name }, store));
}

async function namesGatewayService(
  addon: Addon,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  store: StoredObjects,
): Promise<boolean> {
  return gatewayServiceName.test(name) && isGatewayService(addon, await store.getConsistent(services, namespace, name));
}
