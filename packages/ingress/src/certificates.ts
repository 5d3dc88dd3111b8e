import { createSecureContext, type SecureContext } from 'node:tls';
import type { Secret } from '@naru/api';
import type { Logger } from '@naru/component';
import { certificateOf, type Certificate } from './native/plan.ts';

/** Informer options that select only TLS Secrets. */
export const tlsSecrets = { fieldSelector: 'type=kubernetes.io/tls' };

function pemsOf({ data }: Secret): { readonly cert: string; readonly key: string } {
  const decode = (key: string): string => Buffer.from(data?.[key] ?? '', 'base64').toString();
  return { cert: decode('tls.crt'), key: decode('tls.key') };
}

/** Parses and caches the serving certificates in TLS Secrets. */
export class SecretCertificates {
  readonly #logger: Logger;
  /** The parsed certificate of each Secret; undefined if it is invalid. */
  readonly #contexts = new WeakMap<Secret, SecureContext | undefined>();
  readonly #files = new WeakMap<Secret, Certificate>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** The Secret's TLS context; undefined if the Secret is missing or its certificate or key is invalid. */
  of(secret: Secret | undefined): SecureContext | undefined {
    if (secret === undefined || this.#contexts.has(secret)) return secret && this.#contexts.get(secret);
    let context: SecureContext | undefined;
    try {
      context = createSecureContext(pemsOf(secret));
    } catch (error) {
      const { namespace, name } = secret.metadata;
      this.#logger.warn({ err: error, secret: `${namespace}/${name}` }, 'invalid tls certificate or key in secret');
    }
    this.#contexts.set(secret, context);
    return context;
  }

  /** The same certificate, for nginx or HAProxy. */
  fileOf(secret: Secret | undefined): Certificate | undefined {
    if (secret === undefined || this.of(secret) === undefined) return undefined;
    if (!this.#files.has(secret)) this.#files.set(secret, certificateOf(pemsOf(secret)));
    return this.#files.get(secret);
  }
}
