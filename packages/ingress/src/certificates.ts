import { createSecureContext, type SecureContext } from 'node:tls';
import type { Secret } from '@naru/api';
import type { Logger } from '@naru/component';

/** Informer options that select only TLS Secrets. */
export const tlsSecrets = { fieldSelector: 'type=kubernetes.io/tls' };

/** Parses and caches the serving certificates in TLS Secrets. */
export class SecretCertificates {
  readonly #logger: Logger;
  /** The parsed certificate of each Secret; undefined if it is invalid. */
  readonly #contexts = new WeakMap<Secret, SecureContext | undefined>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** The Secret's TLS context; undefined if the Secret is missing or its certificate or key is invalid. */
  of(secret: Secret | undefined): SecureContext | undefined {
    if (secret === undefined || this.#contexts.has(secret)) return secret && this.#contexts.get(secret);
    const decode = (key: string): string => Buffer.from(secret.data?.[key] ?? '', 'base64').toString();
    let context: SecureContext | undefined;
    try {
      context = createSecureContext({ cert: decode('tls.crt'), key: decode('tls.key') });
    } catch (error) {
      const { namespace, name } = secret.metadata;
      this.#logger.warn({ err: error, secret: `${namespace}/${name}` }, 'invalid tls certificate or key in secret');
    }
    this.#contexts.set(secret, context);
    return context;
  }
}
