/** Upstream's rules for approving, signing and deleting the CertificateSigningRequests of the built-in signers. */
import { parseTime, signerNames, type CertificateSigningRequest, type Node, type Stored } from '@naru/api';
import type { RequestedCertificate } from '@naru/component';

/** Prefix of node user names. */
export const NODE_PREFIX = 'system:node:';
const NODES_GROUP = 'system:nodes';

type Condition = NonNullable<NonNullable<CertificateSigningRequest['status']>['conditions']>[number];

function conditionOf({ status }: CertificateSigningRequest, type: string): Condition | undefined {
  return (status?.conditions ?? []).find((each) => each.type === type);
}

/** Returns a copy of the CSR with the condition appended. */
export function withCondition(
  request: CertificateSigningRequest,
  condition: { readonly type: 'Approved' | 'Failed'; readonly reason: string; readonly message: string },
  now: string,
): CertificateSigningRequest {
  const conditions = request.status?.conditions ?? [];
  const added = { ...condition, status: 'True', lastUpdateTime: now, lastTransitionTime: now };
  return { ...request, status: { ...request.status, conditions: [...conditions, added] } };
}

function hasUsages(given: readonly string[], allowed: readonly string[], demanded: readonly string[]): boolean {
  return given.every((each) => allowed.includes(each)) && demanded.every((each) => given.includes(each));
}

function nodeErrors({ commonName, organizations, emailAddresses, uris }: RequestedCertificate): string[] {
  const errors: string[] = [];
  if (organizations.length !== 1 || organizations[0] !== NODES_GROUP)
    errors.push(`subject organization is not ${NODES_GROUP}`);
  if (!commonName.startsWith(NODE_PREFIX)) errors.push(`subject common name does not begin with ${NODE_PREFIX}`);
  if (emailAddresses.length > 0) errors.push('Email subjectAltNames are not allowed');
  if (uris.length > 0) errors.push('URI subjectAltNames are not allowed');
  return errors;
}

/** Returns the reason why the CSR violates the signer's rules, or undefined if it may be signed. */
export function signerRefusal(
  signerName: string,
  requested: RequestedCertificate,
  usages: readonly string[],
): string | undefined {
  const { dnsNames, ipAddresses } = requested;
  const common = ['digital signature', 'key encipherment'];
  const wrongUsages = `usages did not match: ${usages.join(', ')}`;
  switch (signerName) {
    case signerNames.client:
      return hasUsages(usages, [...common, 'client auth'], ['client auth']) ? undefined : wrongUsages;
    case signerNames.kubeletClient: {
      const [error] = nodeErrors(requested);
      if (error !== undefined) return error;
      if (dnsNames.length > 0) return 'DNS subjectAltNames are not allowed';
      if (ipAddresses.length > 0) return 'IP subjectAltNames are not allowed';
      const wanted = ['digital signature', 'client auth'];
      return hasUsages(usages, [...common, 'client auth'], wanted) ? undefined : wrongUsages;
    }
    case signerNames.kubeletServing: {
      const [error] = nodeErrors(requested);
      if (error !== undefined) return error;
      if (dnsNames.length === 0 && ipAddresses.length === 0) return 'DNS or IP subjectAltName is required';
      const wanted = ['digital signature', 'server auth'];
      return hasUsages(usages, [...common, 'server auth'], wanted) ? undefined : wrongUsages;
    }
    default:
      return undefined;
  }
}

/** A recognized kubelet CSR: the subresource that the requester must be authorized to create, and the approval message. */
export interface Recognition {
  readonly subresource: 'selfnodeclient' | 'nodeclient' | 'selfnodeserver';
  readonly message: string;
}

export function isUndecided(request: CertificateSigningRequest): boolean {
  return (
    (request.status?.certificate ?? '') === '' &&
    conditionOf(request, 'Approved') === undefined &&
    conditionOf(request, 'Denied') === undefined
  );
}

/** Whether every requested SAN is the node's own name or address and belongs to no other node. */
function isForItself(
  { commonName, dnsNames, ipAddresses }: RequestedCertificate,
  nodes: readonly Stored<Node>[],
): boolean {
  const name = commonName.slice(NODE_PREFIX.length);
  const namesOf = ({ metadata, status }: Stored<Node>): string[] => [
    metadata.name,
    ...(status?.addresses ?? []).map(({ address }) => address),
  ];
  const wanted = new Set([...dnsNames, ...ipAddresses]);
  const own = nodes.filter(({ metadata }) => metadata.name === name).flatMap(namesOf);
  const taken = nodes.filter(({ metadata }) => metadata.name !== name).flatMap(namesOf);
  return wanted.isSubsetOf(new Set(own)) && wanted.isDisjointFrom(new Set(taken));
}

/**
 * Returns the ways in which a CSR may be auto-approved, in the order to check them. Upstream never auto-approves serving
 * certificates. Here they require permission to create `certificatesigningrequests/selfnodeserver`, which is not granted by
 * default.
 */
export function recognize(
  request: CertificateSigningRequest,
  requested: RequestedCertificate,
  nodes: readonly Stored<Node>[],
): Recognition[] {
  const { signerName, usages = [], username } = request.spec;
  if (signerRefusal(signerName, requested, usages) !== undefined) return [];
  if (signerName === signerNames.kubeletServing)
    return username === requested.commonName && isForItself(requested, nodes)
      ? [
          {
            subresource: 'selfnodeserver',
            message: 'Auto approving self kubelet server certificate after SubjectAccessReview.',
          },
        ]
      : [];
  if (signerName !== signerNames.kubeletClient) return [];
  const any: Recognition = {
    subresource: 'nodeclient',
    message: 'Auto approving kubelet client certificate after SubjectAccessReview.',
  };
  const own: Recognition = {
    subresource: 'selfnodeclient',
    message: 'Auto approving self kubelet client certificate after SubjectAccessReview.',
  };
  return username === requested.commonName ? [own, any] : [any];
}

/** Whether the CSR is approved and still needs its certificate. */
export function awaitsSignature(request: CertificateSigningRequest): boolean {
  return (
    (request.status?.certificate ?? '') === '' &&
    conditionOf(request, 'Approved') !== undefined &&
    conditionOf(request, 'Denied') === undefined &&
    conditionOf(request, 'Failed') === undefined
  );
}

const DURATION_MS_MIN = 600_000;

/** The certificate's lifetime: the requested duration, clamped between ten minutes and the signer's maximum. */
export function durationMs(request: CertificateSigningRequest, maxMs: number): number {
  const { expirationSeconds } = request.spec;
  return expirationSeconds === undefined ? maxMs : Math.min(maxMs, Math.max(DURATION_MS_MIN, expirationSeconds * 1000));
}

const HOUR_MS = 3_600_000;
/** Certificates are backdated to tolerate clock skew. */
const BACKDATE_MS = 300_000;
/** For certificates shorter than this, backdating does not count against the lifetime. */
const SHORT_MS = 8 * HOUR_MS;

/** The certificate's validity period, capped at the expiry of the signer's own certificate. */
export function validity(
  lastingMs: number,
  nowMs: number,
  signerExpiryMs: number,
): { readonly notBeforeMs: number; readonly notAfterMs: number } {
  const notBeforeMs = nowMs - BACKDATE_MS;
  const end = (lastingMs < SHORT_MS ? nowMs : notBeforeMs) + lastingMs;
  return { notBeforeMs, notAfterMs: Math.min(end, signerExpiryMs) };
}

const PENDING_MS = 24 * HOUR_MS;
const DECIDED_MS = HOUR_MS;

/**
 * The time at which to delete a CSR: a day after creation if it is pending, an hour after it was denied, failed or issued, or
 * when its certificate expires, whichever comes first.
 */
export function deletionMs(request: CertificateSigningRequest, certificateExpiryMs: number | undefined): number {
  const { conditions = [], certificate = '' } = request.status ?? {};
  const ends = conditions.flatMap(({ type, lastUpdateTime }) => {
    const isDecided = type === 'Denied' || type === 'Failed' || (type === 'Approved' && certificate !== '');
    return isDecided ? [parseTime(lastUpdateTime ?? request.metadata.creationTimestamp) + DECIDED_MS] : [];
  });
  if (conditions.length === 0) ends.push(parseTime(request.metadata.creationTimestamp) + PENDING_MS);
  if (certificateExpiryMs !== undefined) ends.push(certificateExpiryMs);
  return Math.min(...ends.filter((each) => !Number.isNaN(each)));
}
