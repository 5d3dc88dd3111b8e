import { followKubeconfig, withFailover } from '@naru/client';
import type { Environment } from '@naru/component';
import { CertificateStore, validityOf } from './certificate-store.ts';

export interface KubeconfigAccess {
  /** Path of the kubeconfig. */
  readonly kubeconfig: string;
  /** Path of the list of further API servers. */
  readonly apiServersFile?: string | undefined;
  /** Whether an issued client certificate is used instead of the kubeconfig's. */
  readonly rotateCertificates: boolean;
}

export const clientCertificateStore = (certDir: string): CertificateStore =>
  new CertificateStore(certDir, 'kubelet-client');

/**
 * Loads the kubelet's API credentials, and reloads the certificates until the signal aborts. An issued certificate that has
 * expired is ignored.
 */
export async function followCredentials(
  access: KubeconfigAccess,
  certDir: string,
  environment: Environment,
): ReturnType<typeof followKubeconfig> {
  const store = access.rotateCertificates ? clientCertificateStore(certDir) : undefined;
  const api = await followKubeconfig(access.kubeconfig, {
    ...environment,
    async readPair() {
      const pair = await store?.read();
      return pair === undefined || validityOf(pair).notAfterMs < environment.clock.now() ? undefined : pair;
    },
  });
  return await withFailover(api, access.apiServersFile, environment);
}
