/** The kube-dns Service, and the content of the EndpointSlice that points it at one server. */
import { addonNames, type Service } from '@naru/api';
import { dnsService } from './cluster-names.ts';

export const MANAGED_BY = addonNames.dns.managedBy;
export const dnsLabels = { 'k8s-app': 'kube-dns' } as const;
const DNS_PORT = 53;

export const dnsPorts = (port: number) => [
  { name: 'dns', protocol: 'UDP', port },
  { name: 'dns-tcp', protocol: 'TCP', port },
];

export function newDnsService(clusterIP: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      ...dnsService,
      // Tools discover the cluster DNS by these labels, which match upstream's manifests.
      labels: { ...dnsLabels, 'kubernetes.io/cluster-service': 'true', 'kubernetes.io/name': 'CoreDNS' },
    },
    spec: { clusterIP, ports: dnsPorts(DNS_PORT) },
  };
}
