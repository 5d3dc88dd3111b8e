/** Which request goes where: the rules of all Ingresses as one table. */
import { namespaceOf, type Ingress, type Stored } from '@naru/api';
import { byAge } from './by-age.ts';
import type { RouteFilters } from './filters.ts';
import { normalizeHost, normalizePath } from './normal-url.ts';

export interface Backend {
  readonly namespace: string;
  readonly service: string;
  /** By number or by name. */
  readonly port: number | string;
}

export interface Route {
  /** The Ingress that it is of, as NAMESPACE/NAME, or `HTTPRoute NAMESPACE/NAME`. */
  readonly ingress: string;
  /** Undefined: the HTTPRoute names none that may be used and is there. */
  readonly backend: Backend | undefined;
  /** Of HTTPRoutes. */
  readonly filters?: RouteFilters;
}

/** The secret that holds the certificate for some host names, as NAMESPACE/NAME. */
type SecretKey = string;

type IngressBackend = NonNullable<NonNullable<Ingress['spec']>['defaultBackend']>;

/** The paths of one host. */
class Paths {
  readonly #exact = new Map<string, Route>();
  /** Without the slash at their end, which makes no difference. */
  readonly #prefixes = new Map<string, Route>();

  /** What was there first stays. */
  add(path: string, pathType: string, route: Route): void {
    const [routes, key] = pathType === 'Exact' ? [this.#exact, path] : [this.#prefixes, path.replace(/\/+$/u, '')];
    if (!routes.has(key)) routes.set(key, route);
  }

  /** The same path before its beginnings, and of these the longest. */
  find(path: string): Route | undefined {
    const exact = this.#exact.get(path);
    if (exact !== undefined) return exact;
    let prefix = path.replace(/\/+$/u, '');
    for (;;) {
      const route = this.#prefixes.get(prefix);
      if (route !== undefined || prefix === '') return route;
      prefix = prefix.slice(0, prefix.lastIndexOf('/'));
    }
  }
}

/** By host name: itself, a wildcard for its first label, or any. */
class Hosts<T> {
  readonly #byName = new Map<string, T>();

  get(host: string): T | undefined {
    return this.#byName.get(host);
  }

  set(host: string, value: T): void {
    this.#byName.set(host, value);
  }

  find(host: string): T | undefined {
    const dot = host.indexOf('.');
    return (
      this.#byName.get(host) ??
      (dot === -1 ? undefined : this.#byName.get(`*${host.slice(dot)}`)) ??
      this.#byName.get('')
    );
  }
}

export class RouteTable {
  readonly #hosts = new Hosts<Paths>();
  readonly #secrets = new Hosts<SecretKey>();
  #default: Route | undefined;

  /** Where two Ingresses say something of the same, the older one is right. */
  constructor(ingresses: readonly Stored<Ingress>[]) {
    for (const ingress of ingresses.toSorted(byAge)) this.#add(ingress);
  }

  /**
   * Where a request to `host` goes. A host that rules name is served by these alone; what they leave is for the default backend.
   * @param path as in the request, without its query
   */
  match(host: string, path: string): Route | undefined {
    return this.#hosts.find(normalizeHost(host))?.find(normalizePath(path)) ?? this.#default;
  }

  /** Whether a rule is for this host, rather than for any. */
  hasRulesFor(host: string): boolean {
    const own = this.#hosts.find(normalizeHost(host));
    return own !== undefined && own !== this.#hosts.get('');
  }

  /** The secret with the certificate for a server name. */
  secretFor(serverName: string): SecretKey | undefined {
    return this.#secrets.find(normalizeHost(serverName));
  }

  #add(object: Stored<Ingress>): void {
    const { spec } = object;
    const { name } = object.metadata;
    const namespace = namespaceOf(object);
    const routeTo = (backend: IngressBackend | undefined): Route | undefined => {
      const { service } = backend ?? {};
      const port = service?.port?.number ?? service?.port?.name;
      if (service === undefined || port === undefined) return undefined;
      return { ingress: `${namespace}/${name}`, backend: { namespace, service: service.name, port } };
    };
    this.#default ??= routeTo(spec?.defaultBackend);
    for (const { host = '', http } of spec?.rules ?? []) {
      const paths = this.#hosts.get(host) ?? new Paths();
      this.#hosts.set(host, paths);
      for (const { path = '/', pathType, backend } of http?.paths ?? []) {
        const route = routeTo(backend);
        if (route !== undefined) paths.add(path, pathType, route);
      }
    }
    for (const { hosts, secretName = '' } of spec?.tls ?? []) {
      if (secretName === '') continue;
      // Without hosts it is for all that the rules name.
      const named = (hosts ?? []).length > 0 ? (hosts ?? []) : (spec?.rules ?? []).map(({ host = '' }) => host);
      for (const host of named.length > 0 ? named : [''])
        if (this.#secrets.get(host) === undefined) this.#secrets.set(host, `${namespace}/${secretName}`);
    }
  }
}
