/** A supervised process, and operations on its flags. Pure. */
import { join } from 'node:path';
import { files } from './data-dir-layout.ts';

export type Role =
  | 'kv'
  | 'apiserver'
  | 'controller-manager'
  | 'scheduler'
  | 'cluster-dns'
  | 'ingress'
  | 'metrics-server'
  | 'containerd'
  | 'kubelet'
  | 'kube-proxy';

/** The specification of a supervised process. */
export interface ProcessSpec {
  readonly name: string;
  readonly role: Role;
  /** Name of the node that the process belongs to, for kubelets and kube-proxies. */
  readonly node?: string;
  /** The names of the hollow nodes that a kubelet runs instead of one node. */
  readonly sharedNodes?: readonly string[];
  /** The component's directory under packages/, or the name of a host program such as containerd. */
  readonly package: string;
  readonly args: readonly string[];
  /** The network namespace to run in. Default: the host's. */
  readonly networkNamespace?: string;
  /** Set if the component runs in the compact process. */
  readonly compact?: true;
  /**
   * The health check URL, which returns 200 when the process is healthy. HTTPS checks use the cluster's or the store's
   * certificates. `unix:PATH` checks only that the socket accepts connections.
   */
  readonly healthUrl: string;
}

export type Flags = Readonly<Record<string, string>>;

export function toArgs(flags: Flags): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}

export const servingFlags = (pki: string, name: string): Flags => ({
  'tls-cert-file': join(pki, `${name}.crt`),
  'tls-private-key-file': join(pki, `${name}.key`),
});

/** The value of a flag that is written as `--NAME=VALUE`. The last occurrence wins. */
export function flagValue(args: readonly string[], name: string): string | undefined {
  return args.findLast((each) => each.startsWith(`--${name}=`))?.slice(name.length + 3);
}

/** Appends `--NAME=VALUE` flags and removes earlier ones with the same names, because repeating a list flag would extend it. */
export function overrideFlags(args: readonly string[], overrides: readonly string[]): readonly string[] {
  const nameOf = (arg: string): string | undefined => /^--([^=]+)=/u.exec(arg)?.[1];
  const names = new Set(overrides.map(nameOf));
  return [...args.filter((each) => !names.has(nameOf(each))), ...overrides];
}

/** The roles that --extra-config accepts. */
export const configurable: readonly string[] = [
  'kv',
  'apiserver',
  'controller-manager',
  'scheduler',
  'cluster-dns',
  'ingress',
  'metrics-server',
  'kubelet',
  'kube-proxy',
] satisfies Role[];

/** Parses `ROLE.FLAG=VALUE`; undefined if the syntax or the role is invalid. */
export function parseExtraConfig(text: string): { readonly role: string; readonly flag: string } | undefined {
  const [, role = '', flag = ''] = /^([a-z-]+)\.([a-z][a-z0-9-]*)=/u.exec(text) ?? [];
  return configurable.includes(role) ? { role, flag } : undefined;
}

/** Settings that describe one node, or may. They are meant for the separate kubelets, beside which `hollow-nodes` would refuse them. */
const singleNodeSetting =
  /^kubelet\.(?:config|port|healthz-[a-z-]+|hostname-override|pod-cidr|cni-config-file|bootstrap-kubeconfig|rotate-[a-z-]+)=/u;

/** The list flags in which naru has entries that the cluster needs. */
const extendedLists: ReadonlySet<string> = new Set([
  'apiserver.enable-admission-plugins',
  'apiserver.requestheader-allowed-names',
  'cluster-dns.hosts',
  'controller-manager.controllers',
  'controller-manager.feature-gates',
  'ingress.extra-bind-addresses',
  'kube-proxy.reserved-ports',
  'kubelet.node-labels',
  'kubelet.redirect-host-path',
]);

/** The flags with naru's own entries of the lists that `overrides` set, except for entries that these name. An empty list keeps none. */
function keptEntries({ role, args }: ProcessSpec, overrides: readonly string[]): readonly string[] {
  const valuesOf = (flags: readonly string[], name: string): readonly string[] =>
    flags.filter((each) => each.startsWith(`--${name}=`)).map((each) => each.slice(name.length + 3));
  const keyOf = (entry: string): string => entry.replace(/=.*/su, '');
  const names = new Set(overrides.map((each) => keyOf(each).slice(2)));
  return [...names].flatMap((name) => {
    const given = valuesOf(overrides, name);
    if (!extendedLists.has(`${role}.${name}`) || given.includes('')) return [];
    const disabled = valuesOf(overrides, name.replace(/^enable-/u, 'disable-'));
    // `*` is no entry: it selects all default controllers.
    const taken = new Set(['*', ...[...given, ...disabled].flatMap((each) => each.split(',')).map(keyOf)]);
    const own = valuesOf(args, name).map((each) => (name === 'redirect-host-path' ? [each] : each.split(',')));
    const kept = own.map((entries) => entries.filter((each) => !taken.has(keyOf(each))).join());
    return kept.filter((each) => each !== '').map((each) => `--${name}=${each}`);
  });
}

/** Applies the --extra-config flags for a process's role. They override its defaults, and add to the `extendedLists`. */
export function configure(spec: ProcessSpec, extraConfig: readonly string[]): ProcessSpec {
  // Never reconfigure the host's kube-proxy: in another proxy mode it would change the host's firewall, including other programs'
  // rules.
  if (spec.role === 'kube-proxy' && spec.node === undefined) return spec;
  const overrides = extraConfig
    .filter((each) => parseExtraConfig(each)?.role === spec.role)
    .filter((each) => spec.sharedNodes?.length !== 0 || !singleNodeSetting.test(each))
    .map((each) => `--${each.slice(spec.role.length + 1)}`);
  if (overrides.length === 0) return spec;
  return { ...spec, args: overrideFlags(spec.args, [...keptEntries(spec, overrides), ...overrides]) };
}

/** Lets a client of the API fail over to the servers of other machines. */
export function withApiServers(spec: ProcessSpec, dataDir: string): ProcessSpec {
  if (flagValue(spec.args, 'kubeconfig') === undefined) return spec;
  return { ...spec, args: [...spec.args, `--api-servers-file=${join(dataDir, files.apiServers)}`] };
}

/** The names of the nodes that a process registers. */
export function registeredNodes({ role, node, sharedNodes = [] }: ProcessSpec): readonly string[] {
  return role === 'kubelet' && node !== undefined ? [node] : sharedNodes;
}

/** The URL of a process's metrics; undefined if it serves none of its own. */
export function metricsUrlOf({ role, args, healthUrl }: ProcessSpec): URL | undefined {
  if (role === 'containerd') return undefined;
  // The health URL of an API server has the shared port.
  const base = role === 'apiserver' ? `http://${flagValue(args, 'metrics-bind-address') ?? ''}` : healthUrl;
  return URL.parse('/metrics', base) ?? undefined;
}
