import { addressAt, parseCidrs } from '@naru/api';
import type { DynamicTls } from '@naru/component';
import { storedServingCertificate } from '@naru/component/self-signed-certificate';

/** Loads the serving certificate of `--cert-dir`, or creates one for the addresses and names by which clients reach the server. */
export async function certificateIn(
  dir: string,
  { address, serviceRanges }: { readonly address: string; readonly serviceRanges: string },
): Promise<DynamicTls> {
  const serviceIps = parseCidrs(serviceRanges).map((cidr) => addressAt(cidr, 1));
  return await storedServingCertificate(
    { dir, name: 'apiserver' },
    {
      commonName: address,
      dnsNames: ['localhost', 'kubernetes', 'kubernetes.default', 'kubernetes.default.svc'],
      ipAddresses: [...new Set([address, '127.0.0.1', ...serviceIps])],
      nowMs: Date.now(),
    },
    Date.now,
  );
}
