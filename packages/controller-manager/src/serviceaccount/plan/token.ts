/** Secrets with a ServiceAccount's token (type kubernetes.io/service-account-token). */
import {
  namespaceOf,
  secretTypes,
  wellKnownAnnotations,
  type Secret,
  type ServiceAccount,
  type Stored,
} from '@naru/api';

export const ACCOUNT_UID = 'kubernetes.io/service-account.uid';
const ISSUER = 'kubernetes/serviceaccount';
const CLAIMS = 'kubernetes.io/serviceaccount';

type TokenSecretPlan =
  | { readonly type: 'none' }
  | { readonly type: 'delete' }
  /** Populate the Secret. If `claims` is set, the caller must sign a token from them. */
  | { readonly type: 'fill'; readonly secret: Secret; readonly claims: Readonly<Record<string, string>> | undefined };

/** Decides whether to populate or delete a token Secret, given the ServiceAccount that it names. */
export function planTokenSecret(
  secret: Stored<Secret>,
  account: Stored<ServiceAccount> | undefined,
  rootCa: string | undefined,
): TokenSecretPlan {
  const { metadata, data = {} } = secret;
  const uid = account?.metadata.uid ?? '';
  const wanted = metadata.annotations?.[ACCOUNT_UID] ?? '';
  if (account === undefined || (wanted !== '' && wanted !== uid)) return { type: 'delete' };
  const filled = { ...data };
  const namespace = namespaceOf({ metadata });
  if (rootCa !== undefined) filled['ca.crt'] = encode(rootCa);
  filled['namespace'] = encode(namespace);
  const needsToken = (data['token'] ?? '') === '';
  const isSame = !needsToken && wanted === uid && Object.entries(filled).every(([name, value]) => data[name] === value);
  if (isSame) return { type: 'none' };
  const annotations = {
    ...metadata.annotations,
    [wellKnownAnnotations.serviceAccountName]: account.metadata.name,
    [ACCOUNT_UID]: uid,
  };
  const claims = {
    iss: ISSUER,
    [`${CLAIMS}/namespace`]: namespace,
    [`${CLAIMS}/secret.name`]: metadata.name,
    [`${CLAIMS}/service-account.name`]: account.metadata.name,
    [`${CLAIMS}/service-account.uid`]: uid,
    sub: `system:serviceaccount:${namespace}:${account.metadata.name}`,
  };
  return {
    type: 'fill',
    secret: { ...secret, metadata: { ...metadata, annotations }, data: filled },
    claims: needsToken ? claims : undefined,
  };
}

export function withToken(secret: Secret, token: string): Secret {
  return { ...secret, data: { ...secret.data, token: encode(token) } };
}

/** Whether the Secret is a token Secret of this ServiceAccount. */
export function isTokenOf(secret: Secret, { metadata }: ServiceAccount): boolean {
  const { annotations = {} } = secret.metadata;
  return (
    secret.type === secretTypes.serviceAccountToken &&
    annotations[wellKnownAnnotations.serviceAccountName] === metadata.name &&
    (annotations[ACCOUNT_UID] === undefined || annotations[ACCOUNT_UID] === metadata.uid)
  );
}

/** Builds an empty token Secret for the ServiceAccount. The token is populated later. */
export function newTokenSecret({ metadata }: Stored<ServiceAccount>, name: string): Secret {
  const annotations = {
    [wellKnownAnnotations.serviceAccountName]: metadata.name,
    [ACCOUNT_UID]: metadata.uid,
  };
  return {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name, namespace: namespaceOf({ metadata }), annotations },
    type: secretTypes.serviceAccountToken,
    data: {},
  };
}

function encode(text: string): string {
  return Buffer.from(text).toString('base64');
}
