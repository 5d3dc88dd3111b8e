import { join } from 'node:path';
import { DynamicTls } from '@naru/component';
import { newKubeletAuthenticator, type KubeletAuthenticatorOptions } from './kubelet-authenticator.ts';
import type { KubeletServerOptions } from './kubelet-server.ts';

interface ServingOptions
  extends Omit<KubeletServerOptions, 'host' | 'tls' | 'authenticator'>, KubeletAuthenticatorOptions {
  readonly address: string;
  readonly tls?: DynamicTls | undefined;
  readonly nodeName: string;
  readonly nodeIP: string;
  readonly rootDir: string;
  readonly certDir?: string;
}

/** Derives the server's options from a kubelet's. Without `tls`, it reads or creates a self-signed certificate. */
export async function serverOptions(options: ServingOptions): Promise<KubeletServerOptions> {
  const { address, tls, nodeName, nodeIP, rootDir, certDir = join(rootDir, 'pki') } = options;
  const selfSigned = async (): Promise<DynamicTls> => {
    // Imported lazily because the module is large.
    const { selfSignedCertificate } = await import('./serving-certificate.ts');
    return new DynamicTls(await selfSignedCertificate(certDir, { nodeName, nodeIP }));
  };
  return {
    ...options,
    host: address,
    tls: tls ?? (await selfSigned()),
    authenticator: newKubeletAuthenticator(options),
  };
}
