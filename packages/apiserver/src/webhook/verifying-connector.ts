/**
 * Opens verified TLS connections to webhooks and extension API servers. OpenSSL takes a certificate for self-signed if it has its issuer's name and no key
 * identifiers, as when both names are empty. Go checks the signature instead, so such certificates are verified here.
 */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { trustedAuthorities, validCertificatesOf } from '@naru/component';
import { buildConnector } from 'undici';

interface ConnectorOptions {
  /** The PEM bundle of trusted certificates, or '' for the system roots. */
  readonly ca: string;
  /** The DNS name or IP address that the certificate must be valid for. */
  readonly serverName: string;
  readonly now: () => number;
  /** Further options of the connection, such as a client certificate. */
  readonly connection?: buildConnector.BuildOptions;
}

/** The extended key usages that allow serving: serverAuth and any. */
const serverUsages: ReadonlySet<string> = new Set(['1.3.6.1.5.5.7.3.1', '2.5.29.37.0']);
/** The DER encoding of the name constraints extension's OID, 2.5.29.30. */
const nameConstraintsOid = Buffer.from('0603551d1e', 'hex');

/** The connector hands a socket to undici only after verification, so no request reaches an unverified server. */
export function verifyingConnector(options: ConnectorOptions): buildConnector.connector {
  const { ca, serverName } = options;
  const connect = buildConnector({
    ...options.connection,
    ...trustedAuthorities(ca),
    ...(isIP(serverName) === 0 ? { servername: serverName } : {}),
    rejectUnauthorized: false,
    // Node does not check the host name of a resumed session, which could stem from a rejected connection.
    maxCachedSessions: 0,
  });
  return (target, done) =>
    connect(target, (error, socket) => {
      if (error !== null) return done(error, null);
      const problem = target.protocol === 'http:' ? undefined : certificateProblem(socket as TLSSocket, options);
      if (problem === undefined) return done(null, socket);
      socket.destroy();
      done(new Error(`tls: failed to verify certificate: ${problem}`), null);
    });
}

function certificateProblem(socket: TLSSocket, { ca, serverName, now }: ConnectorOptions): string | undefined {
  if (socket.authorized) return undefined;
  const code = String(socket.authorizationError);
  const leaf = socket.getPeerX509Certificate();
  const otherHost = `x509: certificate is valid for ${leaf?.subjectAltName ?? 'no names'}, not ${serverName}`;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return otherHost;
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') return expired;
  if (code !== 'DEPTH_ZERO_SELF_SIGNED_CERT' || leaf === undefined)
    return unknownAuthorityCodes.has(code) ? unknownAuthority : code;
  const issuers = validCertificatesOf(ca).filter((each) => hasIssued(each, leaf));
  if (issuers.length === 0) return unknownAuthority;
  if (!isCurrent(leaf, now()) || !issuers.some((each) => isCurrent(each, now()))) return expired;
  if (!allowsServing(leaf)) return 'x509: certificate specifies an incompatible key usage';
  const name =
    isIP(serverName) === 0
      ? leaf.checkHost(serverName, { subject: 'never', partialWildcards: false })
      : leaf.checkIP(serverName);
  return name === undefined ? otherHost : undefined;
}

const expired = 'x509: certificate has expired or is not yet valid';
const unknownAuthority = 'x509: certificate signed by unknown authority';
const unknownAuthorityCodes: ReadonlySet<string> = new Set([
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);

/** An issuer with name constraints never qualifies, because they are not evaluated here. */
function hasIssued(issuer: X509Certificate, leaf: X509Certificate): boolean {
  return (
    issuer.ca &&
    issuer.subject === leaf.issuer &&
    allowsServing(issuer) &&
    !issuer.raw.includes(nameConstraintsOid) &&
    leaf.verify(issuer.publicKey)
  );
}

function isCurrent({ validFromDate, validToDate }: X509Certificate, nowMs: number): boolean {
  return validFromDate.getTime() <= nowMs && nowMs <= validToDate.getTime();
}

function allowsServing(certificate: X509Certificate): boolean {
  // `keyUsage` is the extended key usage, and is undefined if there is none.
  return (certificate.keyUsage as readonly string[] | undefined)?.some((each) => serverUsages.has(each)) ?? true;
}
