/** Writes kubeconfigs, and reads them as client-go does: unknown fields are ignored, and known fields are type-checked. */
import { dirname, resolve } from 'node:path';
import type { NamedSchema, ValueOf } from './json-schema.ts';
import { validate } from './validate.ts';
import { clusterSchema, contextSchema, userSchema } from './kubeconfig-schema.ts';
import type { TlsMaterial } from '../pki/tls.ts';
import { readAsciiText, readBytes } from './read-file.ts';

type Entry = Readonly<Record<string, unknown>>;

/** A kubeconfig that is known to be valid. */
export interface Kubeconfig {
  readonly clusters: readonly { readonly name: string; readonly cluster: KubeconfigContext['cluster'] }[];
  readonly users?: readonly { readonly name: string; readonly user: KubeconfigContext['user'] }[];
  readonly contexts: readonly { readonly name: string; readonly context: ValueOf<typeof contextSchema> }[];
  readonly 'current-context'?: string;
}

interface KubeconfigAccess {
  readonly server: string;
  /** In PEM, to be inlined. */
  readonly tls?: TlsMaterial;
  readonly tlsServerName?: string | undefined;
  readonly insecureSkipTlsVerify?: boolean | undefined;
  readonly token?: string;
  /** A file with both the client certificate and its key. */
  readonly pemFile?: string;
  readonly namespace?: string | undefined;
}

/** A kubeconfig of one context. Without a user name it has only the cluster, as in the cluster-info ConfigMap. */
export function newKubeconfig(
  names: { readonly cluster: string; readonly user?: string; readonly context?: string },
  { server, tls, tlsServerName, insecureSkipTlsVerify, token, pemFile, namespace }: KubeconfigAccess,
): object {
  const base64 = (pem: string | undefined): string | undefined => pem && Buffer.from(pem).toString('base64');
  const given = (entry: Entry): Entry => Object.fromEntries(Object.entries(entry).filter(([, value]) => value));
  const cluster = given({
    server,
    'certificate-authority-data': base64(tls?.ca),
    'tls-server-name': tlsServerName,
    'insecure-skip-tls-verify': insecureSkipTlsVerify,
  });
  const config = { apiVersion: 'v1', kind: 'Config', clusters: [{ name: names.cluster, cluster }] };
  if (names.user === undefined) return { ...config, users: [], contexts: [] };
  const inline = { 'client-certificate-data': base64(tls?.cert), 'client-key-data': base64(tls?.key), token };
  const user = given({ ...inline, 'client-certificate': pemFile, 'client-key': pemFile });
  const name = names.context ?? names.cluster;
  const contexts = [{ name, context: given({ cluster: names.cluster, user: names.user, namespace }) }];
  return { ...config, users: [{ name: names.user, user }], contexts, 'current-context': name };
}

/** The cluster, user and namespace of one context. Empty strings are treated as absent. */
export interface KubeconfigContext {
  readonly cluster: ValueOf<typeof clusterSchema>;
  readonly user: ValueOf<typeof userSchema>;
  readonly namespace: string | undefined;
  /** Whether the user has an `exec` or `auth-provider` credential plugin. */
  readonly hasPlugin: boolean;
}

/** Reads the named context, by default the current one. @throws Error that names the invalid field. */
export async function readKubeconfig(
  path: string,
  options: { readonly context?: string | undefined } = {},
): Promise<KubeconfigContext> {
  const config = await parse(await readBytes(path));
  if (!isEntry(config)) throw new Error('not a kubeconfig');
  const name = options.context ?? config['current-context'];
  if (typeof name !== 'string' || name === '') throw new Error('no current-context is set');
  const context = typed(find(config, { section: 'contexts', entry: 'context', name }), contextSchema);
  const cluster = find(config, { section: 'clusters', entry: 'cluster', name: context.cluster ?? '' });
  const user =
    context.user === undefined
      ? { at: '', value: {} }
      : find(config, { section: 'users', entry: 'user', name: context.user });
  return {
    cluster: typed(cluster, clusterSchema),
    user: typed(user, userSchema),
    namespace: context.namespace,
    hasPlugin: (user.value['exec'] ?? user.value['auth-provider'] ?? undefined) !== undefined,
  };
}

/**
 * Loads a context's CA, certificate and key, from inline data or from files relative to the kubeconfig.
 * @throws Error if a file is unreadable, or only one of the certificate and the key is given
 */
export async function kubeconfigTls(path: string, { cluster, user }: KubeconfigContext): Promise<TlsMaterial> {
  const pem = (data = '', file = ''): string | undefined => {
    if (data !== '') return Buffer.from(data, 'base64').toString();
    return file === '' ? undefined : readAsciiText(resolve(dirname(path), file));
  };
  const ca = pem(cluster['certificate-authority-data'], cluster['certificate-authority']);
  const cert = pem(user['client-certificate-data'], user['client-certificate']);
  const key = pem(user['client-key-data'], user['client-key']);
  if ((cert === undefined) !== (key === undefined))
    throw new Error('a client certificate and a client key must be given together');
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
  };
}

interface Found {
  readonly at: string;
  readonly value: Entry;
}

function find(
  config: Entry,
  { section, entry, name }: { readonly section: string; readonly entry: string; readonly name: string },
): Found {
  const list = config[section] ?? [];
  if (!Array.isArray(list)) throw new Error(`${section}: must be a list`);
  const i = list.findIndex((each) => isEntry(each) && each['name'] === name);
  if (i === -1) throw new Error(`${entry} "${name}" does not exist`);
  const at = `${section}[${i}].${entry}`;
  const value = (list[i] as Entry)[entry] ?? {};
  if (!isEntry(value)) throw new Error(`${at}: must be an object`);
  return { at, value };
}

/** Validates an entry, after dropping its empty and unknown fields. */
function typed<T>({ at, value }: Found, schema: NamedSchema<T>): T {
  const known = Object.entries(value).filter(
    ([name, field]) => field !== '' && Object.hasOwn(schema.properties ?? {}, name),
  );
  return validate(schema, Object.fromEntries(known), { at });
}

function isEntry(value: unknown): value is Entry {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Tries JSON first, since most components get JSON kubeconfigs. The YAML parser is loaded only if that fails. */
async function parse(bytes: Buffer): Promise<unknown> {
  try {
    return JSON.parse(bytes.toString()) as unknown;
  } catch {
    const { decodeYaml } = await import('./yaml-decoder.ts');
    return decodeYaml(bytes).value;
  }
}
