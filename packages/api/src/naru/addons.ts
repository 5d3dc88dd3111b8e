/** The names by which naru's own add-ons mark their objects. The API server lets each add-on write only its own. */

export const addonNames = {
  dns: { service: 'kube-dns', managedBy: 'cluster-dns.naru.dev' },
  /** A user creates the Service `loadBalancer`, and the ingress writes its EndpointSlices. */
  ingress: {
    service: 'naru-ingress',
    loadBalancer: 'naru-ingress-lb',
    managedBy: 'ingress.naru.dev',
    controller: 'naru.dev/ingress',
  },
  /** A Gateway's Service is named `NAME-naru`, or `NAME-naru-UID` with the end of the Gateway's UID. */
  gateway: { serviceSuffix: '-naru', managedBy: 'gateway.naru.dev', controller: 'naru.dev/gateway' },
  metrics: { service: 'metrics-server', apiServices: { v1: 'v1.metrics.k8s.io', v1beta1: 'v1beta1.metrics.k8s.io' } },
} as const;

/** The add-ons that can be disabled, each with the names of its roles and their bindings. */
export const addonRoles = {
  'cluster-dns': ['system:cluster-dns'],
  ingress: ['system:ingress'],
  'load-balancer': ['system:load-balancer-pool'],
  'metrics-server': ['system:metrics-server', 'system:aggregated-metrics-reader'],
  'storage-class': [],
} as const;

export type Addon = keyof typeof addonRoles;

export const isAddon = (name: string): name is Addon => Object.hasOwn(addonRoles, name);

export const ADDON_LIST = Object.keys(addonRoles).join(', ');
