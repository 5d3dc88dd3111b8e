import { formatLabelSelector } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { firstOf, orNone, SHOWN_MAX } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

interface Ingress {
  readonly metadata: { name?: string; creationTimestamp?: string };
  readonly spec?: {
    ingressClassName?: string;
    rules?: { host?: string }[];
    tls?: unknown[];
  };
  readonly status?: { loadBalancer?: { ingress?: { ip?: string; hostname?: string }[] } };
}

function ingressHosts({ spec }: Ingress): string {
  const hosts = (spec?.rules ?? []).map(({ host }) => host ?? '').filter((host) => host !== '');
  return firstOf(hosts, SHOWN_MAX, '*');
}

export const ingressTable: TableConvertor = tableOf<Ingress>([
  nameColumn(),
  column('Class', ({ spec }) => orNone(spec?.ingressClassName)),
  column('Hosts', ingressHosts),
  column('Address', ({ status }) =>
    (status?.loadBalancer?.ingress ?? [])
      .map(({ ip, hostname }) => ip ?? hostname ?? '')
      .filter((each) => each !== '')
      .join(','),
  ),
  column('Ports', ({ spec }) => ((spec?.tls ?? []).length > 0 ? '80, 443' : '80')),
  ageColumn(),
]);

interface IngressClass {
  readonly metadata: { name?: string; creationTimestamp?: string };
  readonly spec?: { controller?: string; parameters?: { apiGroup?: string; kind: string; name: string } };
}

export const ingressClassTable: TableConvertor = tableOf<IngressClass>([
  nameColumn(),
  column('Controller', ({ spec }) => spec?.controller ?? ''),
  column('Parameters', ({ spec }) => {
    const parameters = spec?.parameters;
    if (parameters === undefined) return '<none>';
    const { apiGroup, kind, name } = parameters;
    return `${kind}${apiGroup === undefined ? '' : `.${apiGroup}`}/${name}`;
  }),
  ageColumn(),
]);

interface NetworkPolicy {
  readonly metadata: { name?: string; creationTimestamp?: string };
  readonly spec?: { podSelector?: { matchLabels?: Record<string, string> } };
}

export const networkPolicyTable: TableConvertor = tableOf<NetworkPolicy>([
  nameColumn(),
  column('Pod-Selector', ({ spec }) => formatLabelSelector(spec?.podSelector)),
  ageColumn(),
]);

interface IpAddress {
  readonly metadata: { name?: string; creationTimestamp?: string };
  readonly spec?: { parentRef?: { group?: string; resource?: string; namespace?: string; name?: string } };
}

export const ipAddressTable: TableConvertor = tableOf<IpAddress>([
  nameColumn(),
  column('ParentRef', ({ spec }) => {
    const { group = '', resource = '', namespace = '', name = '' } = spec?.parentRef ?? {};
    return [group === '' ? resource : `${resource}.${group}`, namespace, name].filter((each) => each !== '').join('/');
  }),
  ageColumn(),
]);

interface ServiceCidr {
  readonly metadata: { name?: string; creationTimestamp?: string };
  readonly spec?: { cidrs?: string[] };
}

export const serviceCidrTable: TableConvertor = tableOf<ServiceCidr>([
  nameColumn(),
  column('CIDRs', ({ spec }) => (spec?.cidrs ?? []).join(',')),
  ageColumn(),
]);
