import { selfSign, type KeyPairPem } from './certificate-issuing.ts';

const VALID_YEARS = 1;
/** Allows for clients whose clocks are behind. */
const BACKDATED_MS = 300_000;

/** Creates a key and a self-signed serving certificate that is valid for a year. */
export async function newSelfSignedCertificate(options: {
  readonly commonName: string;
  readonly dnsNames: readonly string[];
  readonly ipAddresses?: readonly string[];
  readonly nowMs: number;
}): Promise<KeyPairPem> {
  const { commonName, dnsNames, ipAddresses = [], nowMs } = options;
  const notBeforeMs = nowMs - BACKDATED_MS;
  const notBefore = new Date(notBeforeMs);
  return await selfSign({
    subject: [{ CN: [commonName] }],
    names: [
      ...dnsNames.map((value) => ({ type: 'dns' as const, value })),
      ...ipAddresses.map((value) => ({ type: 'ip' as const, value })),
    ],
    notBeforeMs,
    notAfterMs: notBefore.setFullYear(notBefore.getFullYear() + VALID_YEARS),
    usages: ['server auth'],
  });
}
