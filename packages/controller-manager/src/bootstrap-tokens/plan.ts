/** Parses bootstrap tokens and plans the signatures of the `cluster-info` ConfigMap. */
import { equalJson, parseTime, secretTypes, type ConfigMap, type Secret } from '@naru/api';

const TOKEN_NAMESPACE = 'kube-system';
const TOKEN_PREFIX = 'bootstrap-token-';
const KUBECONFIG = 'kubeconfig';
const SIGNATURE_PREFIX = 'jws-kubeconfig-';

export interface BootstrapToken {
  readonly id: string;
  readonly secret: string;
  readonly signs: boolean;
  /** NaN if the token never expires. */
  readonly expirationMs: number;
}

/** Parses a bootstrap token Secret. Returns undefined for any other Secret. */
export function tokenOf({ metadata, type, data = {} }: Secret): BootstrapToken | undefined {
  if (type !== secretTypes.bootstrapToken || metadata.namespace !== TOKEN_NAMESPACE) return undefined;
  const textOf = (field: string): string => Buffer.from(data[field] ?? '', 'base64').toString('utf8');
  const id = textOf('token-id');
  if (!/^[a-z0-9]{6}$/u.test(id) || metadata.name !== TOKEN_PREFIX + id) return undefined;
  const expiration = textOf('expiration');
  return {
    id,
    secret: textOf('token-secret'),
    signs: textOf('usage-bootstrap-signing') === 'true',
    // An unparsable expiration counts as expired.
    expirationMs: expiration === '' ? Number.NaN : parseTime(expiration) || 0,
  };
}

/**
 * Returns the ConfigMap with exactly one kubeconfig signature per unexpired signing token. Returns undefined if it is up to date
 * or has no kubeconfig.
 */
export function planSignatures(
  configMap: ConfigMap,
  tokens: readonly BootstrapToken[],
  nowMs: number,
  sign: (content: string, token: BootstrapToken) => string,
): ConfigMap | undefined {
  const { data = {} } = configMap;
  const content = data[KUBECONFIG];
  if (content === undefined) return undefined;
  const wanted = Object.fromEntries(Object.entries(data).filter(([name]) => !name.startsWith(SIGNATURE_PREFIX)));
  for (const token of tokens)
    if (token.signs && token.secret !== '' && !(token.expirationMs <= nowMs))
      wanted[SIGNATURE_PREFIX + token.id] = sign(content, token);
  return equalJson(data, wanted) ? undefined : { ...configMap, data: wanted };
}
