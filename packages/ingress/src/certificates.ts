import { createSecureContext, type SecureContext } from 'node:tls';
import type { Secret } from '@naru/api';
import type { Logger } from '@naru/component';

/** Of the secrets only these are read. */
export const tlsSecrets = { fieldSelector: 'type=kubernetes.io/tls' };

/** The certificates that Secrets hold. */
export class SecretCertificates {
  readonly #logger: Logger;
  /** Undefined: the secret holds none. */
  readonly #contexts = new WeakMap<Secret, SecureContext | undefined>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Undefined where there is no good one. */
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
