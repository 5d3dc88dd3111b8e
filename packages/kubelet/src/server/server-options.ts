import { join } from 'node:path';
import type { DynamicTls } from '@naru/component';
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
  const selfSigned = async (): Promise<Pick<KubeletServerOptions, 'tls' | 'renewTls'>> => {
    // Imported lazily because the module is large.
    const { selfSignedServing } = await import('./serving-certificate.ts');
    return await selfSignedServing(certDir, { nodeName, nodeIP }, options.logger);
  };
  return {
    ...options,
    host: address,
    ...(tls === undefined ? await selfSigned() : { tls }),
    authenticator: newKubeletAuthenticator(options),
  };
}
