/** Issues credentials from the cluster's CA. Users get certificates, because a token would expire when virtual time advances. */
import { ClusterError } from '../cluster-error.ts';
import type { WebhookCertificate } from '../cluster.ts';
import type { Identity } from '../operators.ts';
import { checkOptions, text, texts } from '../option-rules.ts';
import type { CallContext, User } from './backend.ts';

/** @throws ClusterError */
export function userOf(identity: Identity): User {
  const given: { user?: string; groups?: readonly string[] | undefined; serviceAccount?: string } = identity;
  checkOptions(given, {
    user: text,
    groups: texts,
    serviceAccount: {
      expected: 'NAMESPACE/NAME',
      accepts: (value) => typeof value === 'string' && /^[^/:]+\/[^/:]+$/u.test(value),
    },
  });
  const { user, groups, serviceAccount } = given;
  if (user !== undefined && serviceAccount === undefined) return { user, groups: groups ?? [] };
  if (serviceAccount === undefined || user !== undefined || groups !== undefined)
    throw new ClusterError('the identity must be either { user, groups } or { serviceAccount }');
  const [namespace, name] = serviceAccount.split('/');
  return {
    user: `system:serviceaccount:${namespace}:${name}`,
    groups: ['system:serviceaccounts', `system:serviceaccounts:${namespace}`],
  };
}

export async function kubeconfigFor({ backend }: CallContext, identity: Identity): Promise<string> {
  return await backend.kubeconfigFor(userOf(identity));
}

export async function webhookCertificate({ backend }: CallContext): Promise<WebhookCertificate> {
  const { cert, key, ca } = await backend.issueCertificate({ hosts: ['127.0.0.1', 'localhost'] });
  return { cert, key, caBundle: Buffer.from(ca).toString('base64') };
}
