/** The expiry of the certificates that Ingresses and Gateways serve. */
import { X509Certificate } from 'node:crypto';
import { attempt, getOrInsert, type Ingress, type KubeObject, type Secret } from '@naru/api';
import { shortList } from '../base/terminal.ts';
import { abridge, type Finding } from './finding.ts';
import type { ApiReader } from './health-probe.ts';

/** The threshold of CertManagerCertExpirySoon, in cert-manager's monitoring mixin. */
const SOON_MS = 21 * 86_400_000;
/** cert-manager renews when a third of the lifetime is left, so a short-lived certificate is overdue only after that. */
const SOON_SHARE = 1 / 4;
const READS_AT_ONCE = 8;

interface Gateway extends KubeObject {
  readonly spec?: {
    readonly listeners?: readonly {
      readonly tls?: { readonly certificateRefs?: readonly Partial<Record<'kind' | 'namespace' | 'name', string>>[] };
    }[];
  };
}

/** The Ingresses and Gateways by the `NAMESPACE/NAME` of their Secrets. */
async function findUsers(api: ApiReader): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
  const users = new Map<string, Set<string>>();
  const add = (secret: string, kind: string, { metadata }: KubeObject): unknown =>
    getOrInsert(users, secret, () => new Set()).add(`${kind} ${metadata.namespace}/${metadata.name}`);
  for await (const ingress of api.list<Ingress>('apis/networking.k8s.io/v1/ingresses'))
    for (const { secretName } of ingress.spec?.tls ?? [])
      if (secretName) add(`${ingress.metadata.namespace}/${secretName}`, 'Ingress', ingress);
  for await (const gateway of api.list<Gateway>('apis/gateway.networking.k8s.io/v1/gateways')) {
    const refs = gateway.spec?.listeners?.flatMap(({ tls }) => tls?.certificateRefs ?? []) ?? [];
    for (const { kind = 'Secret', namespace = gateway.metadata.namespace, name } of refs)
      if (kind === 'Secret') add(`${namespace}/${name}`, 'Gateway', gateway);
  }
  return users;
}

/** Reads only the Secrets that are in use. Of a Secret's content, a finding has only the expiry time. */
export async function describeCertificates(api: ApiReader, nowMs: number): Promise<readonly Finding[]> {
  const describe = async ([secret, users]: readonly [string, ReadonlySet<string>]): Promise<readonly Finding[]> => {
    const [namespace, name] = secret.split('/').map(encodeURIComponent);
    const pem = (await api.read<Secret>(`api/v1/namespaces/${namespace}/secrets/${name}`))?.data?.['tls.crt'];
    // The ingress reports a missing or invalid certificate in an event.
    const certificate = attempt(() => new X509Certificate(Buffer.from(pem ?? '', 'base64')));
    if (certificate === undefined) return [];
    const [fromMs, toMs] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
    if (!(toMs - nowMs < Math.min(SOON_MS, SOON_SHARE * (toMs - fromMs)))) return [];
    const id = `certificate ${secret}`;
    const subject = `the certificate of ${shortList([...users])}`;
    const rest = `at ${new Date(toMs).toISOString().replace('.000', '')}; renew the Secret ${secret}`;
    return toMs < nowMs
      ? [{ level: 'fault', text: `${subject} expired ${rest}`, id }]
      : [{ level: 'warning', text: `warning: ${subject} expires ${rest}`, id }];
  };
  const waiting = [...(await findUsers(api))];
  const found: Finding[] = [];
  while (waiting.length > 0) found.push(...(await Promise.all(waiting.splice(0, READS_AT_ONCE).map(describe))).flat());
  return abridge(found, 'certificates');
}
