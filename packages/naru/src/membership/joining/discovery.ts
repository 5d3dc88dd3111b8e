/** Token-based discovery: a joining node fetches the cluster CA, the network settings and the kube-proxy token. */
import { createHash, X509Certificate } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { configMaps, isStatusError, secrets, type ConfigMap } from '@naru/api';
import { RestClient } from '@naru/client';
import {
  certificateIn,
  encodePem,
  newKubeconfig,
  pemBlocks,
  UsageError,
  writeDurably,
  type Kubeconfig,
} from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import { removeTree } from '@naru/node';
import { readPem } from '../../pki/pem-files.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { identityFiles } from '../../spec/join-options.ts';
import { formatJson } from '../../state/json-file.ts';
import { CREDENTIALS, decodeSettings, INFO, NETWORK, PROXY_TOKEN, type ClusterSettings } from './cluster-objects.ts';

interface JoinRequest {
  readonly server: string;
  readonly token: string;
  /** The expected hash of the cluster CA's public key. */
  readonly caHash: string;
}

/** Fetches the cluster CA anonymously over unverified TLS, and authenticates it by its hash. @throws UsageError */
export async function fetchClusterCa({ server, caHash }: JoinRequest): Promise<string> {
  await using stranger = new RestClient({ server, insecureSkipTlsVerify: true });
  const { data } = await stranger.get(configMaps, INFO.name, INFO).catch((error: unknown): ConfigMap => {
    throw new UsageError(`failed to get the cluster-info ConfigMap from ${server}: ${messageOf(error)}`);
  });
  const { clusters } = JSON.parse(data?.['kubeconfig'] ?? '{"clusters":[]}') as Kubeconfig;
  const ca = Buffer.from(clusters[0]?.cluster['certificate-authority-data'] ?? '', 'base64').toString();
  const found = ca === '' ? 'no CA' : caCertHash(ca);
  if (found !== caHash)
    throw new UsageError(
      `--ca-hash does not match: ${server} presented ${found}; it is a different cluster, or the connection is being intercepted`,
    );
  return ca;
}

/** @param client authenticates with a bootstrap token */
export async function fetchSettings(client: RestClient): Promise<ClusterSettings> {
  const { data = {} } = await client.get(configMaps, NETWORK.name, NETWORK);
  const secret = await client.get(secrets, CREDENTIALS.name, CREDENTIALS).catch((error: unknown) => {
    // A cluster may lack the Secret, or the role that lets a token read it.
    if (!isStatusError(error) || !['Forbidden', 'NotFound'].includes(error.reason)) throw error;
  });
  return decodeSettings(data, secret?.data);
}

const kubeconfigOf = (server: string, ca: string, token: string): string =>
  formatJson(newKubeconfig({ cluster: 'naru', user: 'node' }, { server, tls: { ca }, token }));

/**
 * Writes the CA and the kubeconfigs for the kubelet and kube-proxy. The kubelet then requests new certificates, because those of an
 * earlier join may be for another address or CA.
 * @returns the cluster's network settings
 * @throws UsageError if the server is unreachable, or the CA hash or token is wrong
 */
export async function discover(request: JoinRequest, dataDir: string): Promise<ClusterSettings> {
  const { server, token } = request;
  const ca = await fetchClusterCa(request);
  await using client = new RestClient({ server, tls: { ca }, bearerToken: token });
  const asBootstrapper = async <T>(call: Promise<T>): Promise<T> =>
    await call.catch((error: unknown) => {
      if (!isStatusError(error) || !['Unauthorized', 'Forbidden'].includes(error.reason)) throw error;
      throw new UsageError('--token is invalid or has expired; create a new one with `naru token create`');
    });
  const settings = await asBootstrapper(fetchSettings(client));
  const proxy = await asBootstrapper(client.get(secrets, PROXY_TOKEN.name, PROXY_TOKEN));
  const proxyToken = Buffer.from(proxy.data?.['token'] ?? '', 'base64').toString();
  const write = async (file: string, text: string): Promise<void> => {
    await writeDurably(join(dataDir, file), text, { mode: 0o600 });
  };
  for (const file of [identityFiles.kubelet, files.apiServers]) await rm(join(dataDir, file), { force: true });
  await removeTree(join(dataDir, 'node', 'pki'));
  await write(identityFiles.authority, ca);
  await write(identityFiles.bootstrap, kubeconfigOf(server, ca, token));
  await write(identityFiles.kubeProxy, kubeconfigOf(server, ca, proxyToken));
  return settings;
}

/** Whether the data directory trusts the CA with this hash; undefined if its CA file is missing or damaged. */
export async function trustsCa(dataDir: string, caHash: string | undefined): Promise<boolean | undefined> {
  const text = (await readPem(join(dataDir, identityFiles.authority))) ?? '';
  const certificates = pemBlocks(text).filter(({ bytes }) => certificateIn(bytes) !== undefined);
  return certificates.length === 0 ? undefined : certificates.some((each) => caCertHash(encodePem(each)) === caHash);
}

/** The hash by which a joining node pins the cluster CA: `sha256:` and the digest of the public key, in kubeadm's format. */
export function caCertHash(cert: string): string {
  const key = new X509Certificate(cert).publicKey.export({ type: 'spki', format: 'der' });
  return `sha256:${createHash('sha256').update(key).digest('hex')}`;
}
