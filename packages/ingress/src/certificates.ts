import type { Secret } from '@naru/api';
import { checkTls, type KeyPairPem, type Logger } from '@naru/component';
import { certificateOf, type Certificate } from './native/plan.ts';

/** Informer options that select only TLS Secrets. */
export const tlsSecrets = { fieldSelector: 'type=kubernetes.io/tls' };

/** @throws Error if the certificate or the key is invalid, or if they do not belong together */
function keyPairOf({ data }: Secret): KeyPairPem {
  const decode = (key: string): string => Buffer.from(data?.[key] ?? '', 'base64').toString();
  const pair = { cert: decode('tls.crt'), key: decode('tls.key') };
  checkTls(pair);
  return pair;
}

/** Validates and caches the serving certificates in TLS Secrets. */
export class SecretCertificates {
  readonly #logger: Logger;
  /** The certificate and key of each Secret; undefined if they are invalid. */
  readonly #pairs = new WeakMap<Secret, KeyPairPem | undefined>();
  readonly #files = new WeakMap<Secret, Certificate>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** The Secret's certificate and key; undefined if the Secret is missing or they are invalid. */
  of(secret: Secret | undefined): KeyPairPem | undefined {
    if (secret === undefined || this.#pairs.has(secret)) return secret && this.#pairs.get(secret);
    let pair: KeyPairPem | undefined;
    try {
      pair = keyPairOf(secret);
    } catch (error) {
      const { namespace, name } = secret.metadata;
      this.#logger.warn({ err: error, secret: `${namespace}/${name}` }, 'invalid tls certificate or key in secret');
    }
    this.#pairs.set(secret, pair);
    return pair;
  }

  /** The same certificate, for nginx or HAProxy. */
  fileOf(secret: Secret | undefined): Certificate | undefined {
    const pair = this.of(secret);
    if (secret === undefined || pair === undefined) return undefined;
    if (!this.#files.has(secret)) this.#files.set(secret, certificateOf(pair));
    return this.#files.get(secret);
  }
}
