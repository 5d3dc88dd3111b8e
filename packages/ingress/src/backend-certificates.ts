import { hash } from 'node:crypto';
import { getOrInsert, type ConfigMap, type Resource, type Secret } from '@naru/api';
import type { SharedInformerDependencies } from '@naru/client';
import { checkTls, messageOf, type TlsMaterial } from '@naru/component';
import { NamedObjects } from './named-objects.ts';
import type { BackendTls, CertificateSource } from './plan/model/backend-tls.ts';
import type { TlsClient } from './proxy/tls-client.ts';

type Holder = ConfigMap | Secret;

const keyOf = ({ namespace, name }: CertificateSource): string => `${namespace}/${name}`;

/** Returns the reason if the object has nothing usable. */
function materialOf(kind: CertificateSource['kind'], { data = {} }: Holder): TlsMaterial | string {
  const isSecret = kind === 'Secret';
  const read = (key: string): string => Buffer.from(data[key] ?? '', isSecret ? 'base64' : 'utf8').toString();
  // `trim` removes a byte order mark, which would hide the first certificate.
  const [ca, cert, key] = [read('ca.crt').trim(), read('tls.crt').trim(), read('tls.key').trim()];
  if (ca === '') return 'has no key ca.crt';
  const material = isSecret && cert !== '' && key !== '' ? { ca, cert, key } : { ca };
  try {
    checkTls(material);
    return material;
  } catch (error) {
    return `has an invalid certificate or key: ${messageOf(error)}`;
  }
}

/** The CAs and client certificates for connections to backends, from the Secrets or the ConfigMaps that routes name. */
export class BackendCertificates implements AsyncDisposable {
  readonly #objects: NamedObjects<Holder>;
  readonly #materials = new WeakMap<Holder, TlsMaterial | string>();
  /** Each client with the materials that it was made from. */
  readonly #clients = new WeakMap<BackendTls, readonly [TlsClient, readonly TlsMaterial[]]>();

  constructor(resource: Resource<Holder>, dependencies: SharedInformerDependencies) {
    this.#objects = new NamedObjects(resource, dependencies);
  }

  onChange(listener: () => void): void {
    this.#objects.onChange(listener);
  }

  /** Watches exactly these objects. */
  watch(sources: readonly CertificateSource[]): void {
    this.#objects.watch(sources.map(keyOf));
  }

  hasSynced(source: CertificateSource): boolean {
    return this.#objects.hasSynced(keyOf(source));
  }

  /** Undefined if the object is valid or has not been listed yet. */
  problemOf(source: CertificateSource): string | undefined {
    const material = this.#materialOf(source);
    return this.hasSynced(source) && typeof material === 'string'
      ? `${source.kind} ${keyOf(source)} ${material}`
      : undefined;
  }

  /** Undefined if one of the sources is missing or invalid. */
  async clientFor(tls: BackendTls): Promise<TlsClient | undefined> {
    const { sources, ...settings } = tls;
    await Promise.all(sources.map(async (each) => await this.#objects.synced(keyOf(each))));
    const materials = sources.map((each) => this.#materialOf(each));
    if (!materials.every((each) => typeof each !== 'string')) return undefined;
    const [known, from = []] = this.#clients.get(tls) ?? [];
    if (known !== undefined && materials.every((each, i) => each === from[i])) return known;
    const material = materials.length === 0 ? {} : { ...materials[0], ca: materials.map(({ ca }) => ca).join('\n') };
    const client = { ...settings, material, id: hash('sha256', JSON.stringify([settings, material]), 'base64') };
    this.#clients.set(tls, [client, materials]);
    return client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#objects[Symbol.asyncDispose]();
  }

  #materialOf(source: CertificateSource): TlsMaterial | string {
    const object = this.#objects.get(keyOf(source));
    if (object === undefined) return 'does not exist';
    return getOrInsert(this.#materials, object, () => materialOf(source.kind, object));
  }
}
