import { certificateSigningRequests, signerNames } from '@naru/api';
import type { Client } from '@naru/client';
import { alternativeNames, backoffMs, newCertificateRequest, type Clock, type KeyPairPem } from '@naru/component';

/** How long to wait for a CertificateSigningRequest to be signed before giving up on it, as upstream. */
const REQUEST_TIMEOUT_MS = 15 * 60_000;
const poll = { baseMs: 500, maxMs: 30_000 } as const;

export interface CertificateSpec {
  readonly nodeName: string;
  /** Whether to request a client certificate for the API server, or a serving certificate for the kubelet API. */
  readonly purpose: 'client' | 'server';
  /** Subject alternative names: DNS names and IP addresses. */
  readonly hosts: readonly string[];
}

interface Context {
  readonly client: Client;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Generates a key and obtains its certificate with a CertificateSigningRequest.
 * @throws Error if the request is denied, fails or times out
 */
export async function obtainCertificate(wanted: CertificateSpec, context: Context): Promise<KeyPairPem> {
  const { nodeName, purpose, hosts } = wanted;
  const { client, signal } = context;
  const subject = [{ O: ['system:nodes'] }, { CN: [`system:node:${nodeName}`] }];
  const { request, key } = await newCertificateRequest(subject, alternativeNames(hosts));
  const created = await client.create(
    certificateSigningRequests,
    {
      apiVersion: 'certificates.k8s.io/v1',
      kind: 'CertificateSigningRequest',
      metadata: { generateName: 'csr-' },
      spec: {
        request: Buffer.from(request).toString('base64'),
        signerName: purpose === 'client' ? signerNames.kubeletClient : signerNames.kubeletServing,
        usages: ['digital signature', `${purpose} auth`],
      },
    },
    { signal },
  );
  return { cert: await issued(created.metadata.name, context), key };
}

async function issued(name: string, { client, clock, signal }: Context): Promise<string> {
  const endMs = clock.monotonic() + REQUEST_TIMEOUT_MS;
  for (let polls = 0; clock.monotonic() < endMs; polls++) {
    await clock.sleep(backoffMs(polls, poll), { signal });
    const { status } = await client.get(certificateSigningRequests, name, { signal });
    const { certificate = '', conditions = [] } = status ?? {};
    if (certificate !== '') return Buffer.from(certificate, 'base64').toString();
    const refusal = conditions.find(({ type }) => type === 'Denied' || type === 'Failed');
    if (refusal !== undefined) throw new Error(`${name}: ${refusal.type}: ${refusal.message ?? ''}`);
  }
  throw new Error(`timed out waiting for CertificateSigningRequest ${name} to be approved and signed`);
}
