/** The paths of an Ingress, and whether the ingress can forward their requests. */
import { getOrInsert, namespaceOf, type EndpointSlice, type Ingress, type Service } from '@naru/api';
import { endpointsOf } from '@naru/ingress/endpoints';
import type { IngressRoute } from '../protocol.ts';

/** Finds a Service and its EndpointSlices. */
export type ServiceLookup = (
  namespace: string,
  name: string,
) => { readonly service: Service | undefined; readonly slices: readonly EndpointSlice[] };

export function pathsOf({ spec }: Ingress): IngressRoute[] {
  const paths = (spec?.rules ?? []).flatMap(({ host = '*', http }) =>
    (http?.paths ?? []).map(({ path = '/', backend }) => ({ host, path, backend })),
  );
  if (spec?.defaultBackend !== undefined) paths.push({ host: '*', path: '/', backend: spec.defaultBackend });
  return paths.map(({ host, path, backend: { service } }) => ({
    host,
    path,
    service: service?.name ?? '',
    port: service?.port?.name || (service?.port?.number ?? ''),
  }));
}

function problemOf(
  { service, slices }: ReturnType<ServiceLookup>,
  port: number | string,
): Pick<IngressRoute, 'problem'> {
  if (service === undefined) return { problem: 'noService' };
  const endpoints = endpointsOf(service, slices, port);
  if (endpoints === undefined) return { problem: 'noPort' };
  return endpoints.addresses.length === 0 && endpoints.external === undefined ? { problem: 'noEndpoints' } : {};
}

export function routesOf(ingress: Ingress, lookup: ServiceLookup): IngressRoute[] {
  const problems = new Map<string, Pick<IngressRoute, 'problem'>>();
  return pathsOf(ingress).map((route) => {
    const { service, port } = route;
    const find = () => problemOf(lookup(namespaceOf(ingress), service), port);
    return { ...route, ...getOrInsert(problems, `${service}:${port}`, find) };
  });
}
