/** Issues the Secrets of Certificates, for self-signed and CA issuers. */
import { createHash, createPrivateKey } from 'node:crypto';
import { keyOf, namespaceOf, secrets, setCondition, type Resource, type Secret, type Stored } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { newCertificate, type KeyPairPem } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import { timelessProfile } from '@naru/embedded';
import { certificates, clusterIssuers, GROUP, issuers, type Certificate, type Issuer } from './kinds.ts';

/** cert-manager's default for the Secrets of ClusterIssuers. */
const CLUSTER_RESOURCE_NAMESPACE = 'cert-manager';
/** A hash of the spec for which a Secret was issued. */
const SPEC_ANNOTATION = 'naru.dev/certificate-spec';
const NAME_ANNOTATION = `${GROUP}/certificate-name`;
/** Each of these asks for a key in the Secret that is not written. */
const unsupportedFields = ['keystores', 'additionalOutputFormats'];

/** Certificates have one type of key and one form of subject, and never expire. */
const ineffectiveFields = [
  'privateKey',
  'duration',
  'renewBefore',
  'renewBeforePercentage',
  'literalSubject',
  'otherNames',
  'nameConstraints',
  'signatureAlgorithm',
];

/** Reads a Secret. The caller follows its changes from then on. */
export type SecretReader = (namespace: string, name: string) => Promise<Stored<Secret> | undefined>;

export interface IssuingContext {
  readonly client: Client;
  readonly readSecret: SecretReader;
  readonly now: string;
  readonly warn: (warning: string) => void;
}

const encode = (text: string): string => Buffer.from(text).toString('base64');
const decode = (secret: Secret | undefined, key: string): string =>
  Buffer.from(secret?.data?.[key] ?? '', 'base64').toString();

/** A CA, and the root that its certificates' users must trust. */
type Authority = KeyPairPem & { readonly root: string };

/** Undefined for a self-signed issuer. @throws Error if it cannot issue */
async function authorityOf({ readSecret }: IssuingContext, { metadata, spec }: Issuer): Promise<Authority | undefined> {
  if (spec?.selfSigned !== undefined) return undefined;
  const name = spec?.ca?.secretName;
  if (name === undefined) throw new Error('without cert-manager, only selfSigned and ca issuers are supported');
  const secret = await readSecret(metadata.namespace ?? CLUSTER_RESOURCE_NAMESPACE, name);
  const [cert, key] = [decode(secret, 'tls.crt'), decode(secret, 'tls.key')];
  if (cert === '' || key === '') throw new Error(`the Secret ${name} has no tls.crt and tls.key`);
  return { cert, key, root: decode(secret, 'ca.crt') || cert };
}

function dataOf(
  { metadata, spec = {} }: Stored<Certificate>,
  authority: Authority | undefined,
): Record<string, string> {
  const {
    commonName = metadata.name,
    subject = {},
    isCA = false,
    usages = ['digital signature', 'key encipherment'],
  } = spec;
  const { organizations: O = [], organizationalUnits: OU = [] } = subject;
  const names = { dns: spec.dnsNames, ip: spec.ipAddresses, url: spec.uris, email: spec.emailAddresses };
  const template = {
    ...timelessProfile,
    subject: [...O.map((each) => ({ O: [each] })), ...OU.map((each) => ({ OU: [each] })), { CN: [commonName] }],
    names: (['dns', 'ip', 'url', 'email'] as const).flatMap((type) =>
      (names[type] ?? []).map((value) => ({ type, value })),
    ),
    isCa: isCA,
    usages: [...usages, ...(isCA ? ['cert sign'] : [])],
  };
  const { cert, key } = newCertificate(template, authority);
  const chain = authority === undefined || authority.cert === authority.root ? cert : cert + authority.cert;
  // Servers in every language read PKCS#8, whichever `privateKey.encoding` their Certificate asks for.
  const pkcs8 = createPrivateKey(key).export({ type: 'pkcs8', format: 'pem' }).toString();
  return { 'tls.crt': encode(chain), 'tls.key': encode(pkcs8), 'ca.crt': encode(authority?.root ?? cert) };
}

/** @throws Error with the message of the Ready condition */
async function issue(
  context: IssuingContext,
  certificate: Stored<Certificate>,
  known: readonly Stored<Issuer>[],
): Promise<void> {
  const { client, readSecret } = context;
  const { metadata, spec = {} } = certificate;
  const { secretName, secretTemplate, issuerRef: { name, kind = issuers.kind, group = GROUP } = {} } = spec;
  const namespace = namespaceOf(certificate);
  if (secretName === undefined) throw new Error('spec.secretName is required');
  const unsupported = unsupportedFields.find((each) => each in spec);
  if (unsupported !== undefined) throw new Error(`without cert-manager, spec.${unsupported} is not supported`);
  const ineffective = ineffectiveFields.filter((each) => each in spec).map((each) => `spec.${each}`);
  if (ineffective.length > 0)
    context.warn(
      `without cert-manager, the Certificate ${keyOf(certificate)} is issued regardless of ${ineffective.join(', ')}`,
    );
  const existing = await readSecret(namespace, secretName);
  const { [SPEC_ANNOTATION]: issuedFor, [NAME_ANNOTATION]: owner = metadata.name } =
    existing?.metadata.annotations ?? {};
  if (owner !== metadata.name) throw new Error(`the Secret ${secretName} belongs to the Certificate ${owner}`);
  const hash = createHash('sha256').update(JSON.stringify(spec)).digest('hex').slice(0, 16);
  if (issuedFor === hash && decode(existing, 'tls.crt') !== '') return;
  const scope = kind === clusterIssuers.kind ? undefined : namespace;
  const issuer = known.find((each) => each.metadata.name === name && each.metadata.namespace === scope);
  if (issuer === undefined || group !== GROUP) throw new Error(`the ${kind} ${name} does not exist in ${GROUP}`);
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: {
      name: secretName,
      labels: secretTemplate?.labels,
      annotations: { ...secretTemplate?.annotations, [NAME_ANNOTATION]: metadata.name, [SPEC_ANNOTATION]: hash },
    },
    type: existing?.type ?? 'kubernetes.io/tls',
    data: dataOf(certificate, await authorityOf(context, issuer)),
  };
  await client.patch(secrets, secretName, 'apply', secret, { namespace, fieldManager: 'cert-manager', force: true });
}

/** Sets the Ready condition to the outcome of `work`. */
async function report(
  { client, now }: IssuingContext,
  resource: Resource,
  object: Stored<Issuer | Certificate>,
  work: Promise<unknown>,
): Promise<void> {
  const problem = await work.then(() => undefined, messageOf);
  const { name, namespace, generation: observedGeneration = 1 } = object.metadata;
  const [status, reason] = problem === undefined ? (['True', 'Ready'] as const) : (['False', 'Pending'] as const);
  const before = object.status?.conditions;
  const conditions = setCondition(
    before,
    { type: 'Ready', status, reason, message: problem ?? '', observedGeneration },
    now,
  );
  if (conditions !== before)
    await unlessGone(
      client.patch(resource, name, 'merge', { status: { conditions } }, { namespace, subresource: 'status' }),
    );
}

/** @returns all Certificates */
export async function issueAll(context: IssuingContext): Promise<readonly Stored<Certificate>[]> {
  const list = async <T extends Issuer | Certificate>(resource: Resource<T>): Promise<readonly Stored<T>[]> =>
    (await unlessGone(context.client.list(resource)))?.items ?? [];
  const [all, local, global] = await Promise.all([list(certificates), list(issuers), list(clusterIssuers)]);
  // A CA's certificate comes before those that it signs.
  for (const each of all.toSorted((a, b) => Number(b.spec?.isCA === true) - Number(a.spec?.isCA === true)))
    await report(context, certificates, each, issue(context, each, [...local, ...global]));
  for (const each of local) await report(context, issuers, each, authorityOf(context, each));
  for (const each of global) await report(context, clusterIssuers, each, authorityOf(context, each));
  return all;
}
