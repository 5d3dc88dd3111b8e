/** The TLS settings for connections to a backend, from `proxy-ssl-*` annotations or a BackendTLSPolicy. */

/** An object with a CA bundle in its key `ca.crt`. A Secret may also have a client certificate in `tls.crt` and `tls.key`. */
export interface CertificateSource {
  readonly kind: 'ConfigMap' | 'Secret';
  readonly namespace: string;
  readonly name: string;
}

/** The backend's certificate must have one of these names. */
export interface Verification {
  readonly dnsNames: readonly string[];
  readonly uris?: readonly string[] | undefined;
  /** The maximum number of intermediate CAs. */
  readonly depthMax?: number | undefined;
}

export interface BackendTls {
  /** Without any, the system's CAs are trusted. */
  readonly sources: readonly CertificateSource[];
  /** If set, the backend is never reached without TLS. */
  readonly verification: Verification | undefined;
  /** Replaces the request's host in the ClientHello. */
  readonly serverName: string | undefined;
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3' | undefined;
  readonly maxVersion?: 'TLSv1.2' | 'TLSv1.3' | undefined;
  /** In OpenSSL's syntax. */
  readonly ciphers?: string | undefined;
}
