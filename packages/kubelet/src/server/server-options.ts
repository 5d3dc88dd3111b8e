import type { DynamicTls } from '@naru/component';
import { newKubeletAuthenticator, type KubeletAuthenticatorOptions } from './kubelet-authenticator.ts';
import type { KubeletServerOptions } from './kubelet-server.ts';

type Given = 'client' | 'clientCA' | 'clock' | 'logger';
type Settings = Omit<KubeletServerOptions, 'host' | 'tls' | 'authenticator'> & KubeletAuthenticatorOptions;

interface ServingOptions extends Pick<Settings, Given> {
  readonly server: Omit<Settings, Given> & { readonly address: string; readonly certDir: string };
  readonly tls?: DynamicTls | undefined;
  readonly nodeName: string;
  readonly network: { readonly nodeIP: string };
}

/** Derives the server's options from a kubelet's. Without `tls`, it reads or creates a self-signed certificate. */
export async function serverOptions(options: ServingOptions): Promise<KubeletServerOptions> {
  const { server, tls, nodeName, network, client, clientCA, clock, logger } = options;
  const settings = { ...server, client, clientCA, clock, logger };
  const selfSigned = async (): Promise<Pick<KubeletServerOptions, 'tls' | 'renewTls'>> => {
    // Imported lazily because the module is large.
    const { selfSignedServing } = await import('./serving-certificate.ts');
    return await selfSignedServing(server.certDir, { nodeName, nodeIP: network.nodeIP }, logger);
  };
  return {
    ...settings,
    host: server.address,
    ...(tls === undefined ? await selfSigned() : { tls }),
    authenticator: newKubeletAuthenticator(settings),
  };
}
