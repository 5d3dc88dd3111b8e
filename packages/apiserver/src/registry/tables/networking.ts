import {
  formatLabelSelector,
  type Ingress,
  type IngressClass,
  type IPAddress,
  type NetworkPolicy,
  type ServiceCIDR,
  type Unvalidated,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { firstOf, orNone, SHOWN_MAX } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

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

export const networkPolicyTable: TableConvertor = tableOf<NetworkPolicy>([
  nameColumn(),
  column('Pod-Selector', ({ spec }) => formatLabelSelector(spec?.podSelector)),
  ageColumn(),
]);

export const ipAddressTable: TableConvertor = tableOf<IPAddress>([
  nameColumn(),
  column('ParentRef', ({ spec }) => {
    const parent: Unvalidated<'V1ParentReference'> = spec?.parentRef ?? {};
    const { group = '', resource = '', namespace = '', name = '' } = parent;
    return [group === '' ? resource : `${resource}.${group}`, namespace, name].filter((each) => each !== '').join('/');
  }),
  ageColumn(),
]);

export const serviceCidrTable: TableConvertor = tableOf<ServiceCIDR>([
  nameColumn(),
  column('CIDRs', ({ spec }) => (spec?.cidrs ?? []).join(',')),
  ageColumn(),
]);
