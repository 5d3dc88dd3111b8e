/** Creates and renews a cluster's certificates, in kubeadm's layout, and the kubeconfigs that use them. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { addonNames } from '@naru/api';
import {
  isKeyPair,
  kubeconfigTls,
  needsRenewal,
  readKubeconfig,
  readSubject,
  systemClock,
  type Clock,
  type KeyPairPem,
  type Logger,
} from '@naru/component';
import { encodeYaml } from '@naru/component/configuration';
import { hollowNodesIdentity } from '@naru/embedded/cluster-defaults';
import { adminKubeconfig, CLUSTER_NAME, kubeconfigOf, uniqueKubeconfig } from '@naru/embedded/kubeconfig';
import { HOLLOW_NODES } from '../nodes/shared-nodes.ts';
import { formatJson } from '../state/json-file.ts';
import { syncAdminContexts, type NamedServer } from './admin-contexts.ts';
import {
  CERTIFICATE_VALIDITY_MS,
  type CertificateAuthority,
  type CertificateRequest,
} from './certificate-authority.ts';
import { isFromFuture } from './certificate-expiry.ts';
import { convertKey, readPem, writePair, writePrivate } from './pem-files.ts';
import { ensureAuthority, ensureServiceAccountKey } from './root-keys.ts';

/** The names that the certificates must cover. If nodes or members are added later, their certificates are issued then. */
export interface ClusterPkiOptions {
  /** The directory of the certificates. */
  readonly dir: string;
  /** The directory of the kubeconfigs. */
  readonly kubeconfigDir: string;
  /** URL of the API server in kubeconfigs. */
  readonly server: string;
  /** The URL of the API server in the admin's kubeconfig, which may be used from outside the cluster. Default: `server`. */
  readonly adminServer?: string;
  /** The control-plane machines, each of which gets a context in the admin's kubeconfig. */
  readonly machines?: readonly NamedServer[];
  readonly apiserverHosts: readonly string[];
  readonly storeMembers: readonly { readonly name: string; readonly hosts: readonly string[] }[];
  readonly nodes: readonly { readonly name: string; readonly number: number; readonly hosts: readonly string[] }[];
  /** The address of the hollow nodes that share a process, if there are any. */
  readonly sharedNodesAddress?: string | undefined;
  /** The validity period of all certificates except the CAs. Default: a year. */
  readonly certificateValidityMs?: number | undefined;
  /** Default: the current time. */
  readonly nowMs?: number;
  /** Receives a message for each damaged file that was regenerated, and one for certificates from the future. */
  readonly print?: (line: string) => void;
}

function matchesRequest(cert: string, { organizations = [], hosts = [] }: CertificateRequest): boolean {
  const certificate = new X509Certificate(cert);
  const groups = readSubject(certificate.toLegacyObject().subject).organizations;
  const isFor = (host: string): boolean =>
    (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
  return groups.join('\n') === organizations.join('\n') && hosts.every(isFor);
}

interface Identity extends KeyPairPem {
  readonly server: string | undefined;
  readonly ca: string;
}

/**
 * Reads this cluster's credentials from a kubeconfig, which may have other contexts too; undefined if it is missing or damaged.
 * @param preferred the context to read instead of the current one, if it exists
 */
export async function readIdentity(path: string, preferred: string | undefined): Promise<Identity | undefined> {
  try {
    const current = await readKubeconfig(path);
    // Without a preferred context, the path may be a pipe, which can be read only once.
    const context =
      preferred === undefined ? current : await readKubeconfig(path, { context: preferred }).catch(() => current);
    const { ca = '', cert = '', key = '' } = await kubeconfigTls(path, context);
    return isKeyPair({ cert, key }) ? { server: context.cluster.server, ca, cert, key } : undefined;
  } catch {
    return undefined;
  }
}

/** Writes the certificate, key and CA to one PEM file, which curl accepts as both `--cert` and `--cacert`. */
async function writePem(path: string, { cert, key, ca }: Identity): Promise<void> {
  const text = [cert, key, ca].map((each) => `${each.trimEnd()}\n`).join('');
  if ((await readPem(path)) !== text) await writePrivate(path, text);
}

/** The maximum interval between renewal checks. Short-lived certificates are checked more often. */
const RENEWAL_INTERVAL_MS = 3_600_000;
/** How soon a step of the clock, or the end of a failure such as a full disk, is noticed. */
const CLOCK_CHECK_MS = 10_000;

/** Renews a running cluster's certificates until the signal aborts. The components reload them without a restart. */
export async function keepRenewed(
  options: Omit<ClusterPkiOptions, 'nowMs'> | (() => Omit<ClusterPkiOptions, 'nowMs'>),
  {
    logger,
    signal,
    clock = systemClock,
  }: { readonly logger: Logger; readonly signal: AbortSignal; readonly clock?: Clock },
): Promise<void> {
  const current = typeof options === 'function' ? options : () => options;
  const { certificateValidityMs = CERTIFICATE_VALIDITY_MS } = current();
  const intervalMs = Math.min(RENEWAL_INTERVAL_MS, certificateValidityMs / 20);
  let checkedMs = clock.now();
  while (!signal.aborted) {
    await clock.sleep(Math.min(intervalMs, CLOCK_CHECK_MS), { signal }).catch(() => undefined);
    const nowMs = clock.now();
    if (signal.aborted || (nowMs >= checkedMs && nowMs < checkedMs + intervalMs)) continue;
    await ensureClusterPki({ ...current(), nowMs }).then(
      () => (checkedMs = nowMs),
      (error: unknown) => logger.error({ err: error }, 'failed to renew certificates'),
    );
  }
}

/**
 * Creates missing files, and reissues certificates and kubeconfigs that are damaged, expire soon or no longer match the options.
 * @throws RefusedError if a certificate authority or the service account key is damaged
 */
export async function ensureClusterPki(options: ClusterPkiOptions): Promise<void> {
  const { dir, kubeconfigDir, nowMs = Date.now(), certificateValidityMs: lifeMs } = options;
  const onRebuilt = (path: string): void => options.print?.(`${path} was damaged and has been regenerated`);
  const isFirstStart = !existsSync(join(kubeconfigDir, 'admin.kubeconfig')) && !existsSync(join(dir, 'apiserver.crt'));
  let hasFutureCertificates = false;
  const isDue = (cert: string): boolean => {
    hasFutureCertificates ||= isFromFuture(cert, nowMs);
    return needsRenewal(cert, nowMs);
  };
  const authority = async (name: string, commonName: string): Promise<CertificateAuthority> =>
    await ensureAuthority(join(dir, name), { commonName, nowMs, isFirstStart, needsRenewal: isDue });
  const [ca, etcdCa, frontProxyCa] = await Promise.all([
    authority('ca', 'naru-ca'),
    authority(join('etcd', 'ca'), 'naru-etcd-ca'),
    authority('front-proxy-ca', 'naru-front-proxy-ca'),
    ensureServiceAccountKey(dir, onRebuilt),
  ]);
  const kubeconfig = async (
    file: string,
    commonName: string,
    organizations: readonly string[],
    server = options.server,
  ): Promise<Identity> => {
    const path = join(kubeconfigDir, `${file}.kubeconfig`);
    const found = await readIdentity(path, CLUSTER_NAME);
    if (found?.server === server && found.ca === ca.pem.cert && !isDue(found.cert))
      return { ...found, key: await convertKey(path, found.key) };
    const isDamaged = found === undefined && existsSync(path);
    const pair = await ca.issue({ commonName, organizations, usages: ['client'] }, nowMs, lifeMs);
    const config = (file === 'admin' ? adminKubeconfig : kubeconfigOf)(server, commonName, {
      ...pair,
      ca: ca.pem.cert,
    });
    // The admin's kubeconfig is YAML for readability. The components get JSON, so that they need not load a YAML parser.
    await writePrivate(path, file === 'admin' ? encodeYaml(config) : formatJson(config));
    if (isDamaged) onRebuilt(path);
    return { ...pair, server, ca: ca.pem.cert };
  };
  const issue = async (path: string, by: CertificateAuthority, request: CertificateRequest): Promise<void> => {
    const [cert, key = ''] = await Promise.all([readPem(`${path}.crt`), readPem(`${path}.key`)]);
    const isWhole = cert !== undefined && isKeyPair({ cert, key });
    // Check the issuer too, because the CA may have been replaced.
    if (isWhole && !isDue(cert) && by.issued(cert) && matchesRequest(cert, request)) {
      await convertKey(`${path}.key`, key);
      return;
    }
    await writePair(path, await by.issue(request, nowMs, lifeMs));
    if (cert !== undefined && !isWhole) onRebuilt(`${path}.crt or its key`);
  };
  const [admin, monitoring] = await Promise.all([
    kubeconfig('admin', 'admin', ['system:masters'], options.adminServer),
    kubeconfig('monitoring', 'monitoring', ['system:monitoring'], options.adminServer),
    issue(join(dir, 'apiserver'), ca, {
      commonName: 'kube-apiserver',
      hosts: options.apiserverHosts,
      usages: ['server'],
    }),
    issue(join(dir, 'apiserver-kubelet-client'), ca, {
      commonName: 'kube-apiserver-kubelet-client',
      usages: ['client'],
    }),
    issue(join(dir, 'front-proxy-client'), frontProxyCa, {
      commonName: 'front-proxy-client',
      usages: ['client'],
    }),
    issue(join(dir, 'apiserver-etcd-client'), etcdCa, {
      commonName: 'kube-apiserver-etcd-client',
      usages: ['client'],
    }),
    issue(join(dir, 'metrics-server'), ca, {
      commonName: 'metrics-server',
      hosts: [`${addonNames.metrics.service}.kube-system.svc`],
      usages: ['server'],
    }),
    issue(join(dir, 'ingress'), ca, { commonName: 'naru ingress', hosts: ['ingress.local'], usages: ['server'] }),
    ...options.storeMembers.map(({ name, hosts }) =>
      issue(join(dir, 'etcd', name), etcdCa, { commonName: name, hosts, usages: ['server', 'client'] }),
    ),
    ...options.nodes.map(({ name, number, hosts }) =>
      issue(join(dir, `kubelet-${number}`), ca, {
        commonName: `system:node:${name}`,
        organizations: ['system:nodes'],
        hosts: [name, ...hosts],
        usages: ['server'],
      }),
    ),
    ...options.nodes.map(({ name, number }) =>
      kubeconfig(`kubelet-${number}`, `system:node:${name}`, ['system:nodes']),
    ),
    ...(options.sharedNodesAddress === undefined
      ? []
      : [
          issue(join(dir, HOLLOW_NODES), ca, {
            commonName: HOLLOW_NODES,
            hosts: [options.sharedNodesAddress],
            usages: ['server'],
          }),
          kubeconfig(HOLLOW_NODES, hollowNodesIdentity.user, hollowNodesIdentity.groups),
        ]),
    kubeconfig('controller-manager', 'system:kube-controller-manager', []),
    kubeconfig('scheduler', 'system:kube-scheduler', []),
    kubeconfig('kube-proxy', 'system:kube-proxy', []),
    kubeconfig('cluster-dns', 'system:cluster-dns', []),
    kubeconfig('ingress', 'system:ingress', []),
    kubeconfig('metrics-server', 'system:metrics-server', []),
    kubeconfig('dashboard', 'system:dashboard', []),
  ]);
  if (hasFutureCertificates)
    options.print?.(
      `certificates were not valid yet at ${new Date(nowMs).toISOString()}, because the clock has gone back; signed them again with the same CA keys`,
    );
  await writePem(join(kubeconfigDir, 'monitoring.pem'), monitoring);
  await writePem(join(kubeconfigDir, 'admin.pem'), admin);
  const unique = uniqueKubeconfig(options.adminServer ?? options.server, admin);
  await syncAdminContexts(join(kubeconfigDir, 'admin.kubeconfig'), unique, options.machines);
}
