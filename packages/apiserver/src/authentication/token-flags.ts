/** Flags for bootstrap tokens, OpenID Connect and the token authentication webhook. */
import {
  blameFlag,
  certificatesOf,
  changedFlags,
  readAsciiText,
  UsageError,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { readReviewWebhookConfig } from '../webhook/review-webhook.ts';
import { claimMapping } from './claim-mapping.ts';
import { oidcAlgorithms, type OidcOptions } from './oidc-authenticator.ts';
import type { WebhookTokenOptions } from './webhook-token-authenticator.ts';

export const tokenFlags = {
  'enable-bootstrap-token-auth': {
    type: 'boolean',
    default: false,
    description: 'Accept bootstrap tokens: Secrets of type bootstrap.kubernetes.io/token in kube-system.',
  },
  'authentication-config': {
    type: 'string',
    default: '',
    description:
      'AuthenticationConfiguration file with JWT issuers and anonymous access. Replaces --oidc-* and --anonymous-auth. Issuers are reloaded when it changes.',
  },
  'oidc-issuer-url': {
    type: 'string',
    default: '',
    description: 'URL of the OIDC issuer whose ID tokens are accepted; must be https.',
  },
  'oidc-client-id': { type: 'string', default: '', description: 'Client ID that ID tokens must have as an audience.' },
  'oidc-username-claim': { type: 'string', default: 'sub', description: 'Claim to use as the user name.' },
  'oidc-username-prefix': {
    type: 'string',
    default: '',
    description: "Prefix for user names; '-' disables it (default: the issuer URL and '#', unless the claim is email).",
  },
  'oidc-groups-claim': { type: 'string', default: '', description: "Claim to use as the user's groups." },
  'oidc-groups-prefix': { type: 'string', default: '', description: 'Prefix for group names.' },
  'oidc-required-claim': {
    type: 'list',
    default: [],
    description: 'Claims that ID tokens must have, as KEY=VALUE.',
  },
  'oidc-signing-algs': {
    type: 'list',
    default: ['RS256'],
    description: `Accepted signing algorithms for ID tokens: ${oidcAlgorithms.join(', ')}.`,
  },
  'oidc-ca-file': {
    type: 'string',
    default: '',
    description: "CA bundle that verifies the issuer's certificate (default: the host's trusted CAs).",
  },
  'authentication-token-webhook-config-file': {
    type: 'string',
    default: '',
    description: 'Kubeconfig file for the token authentication webhook (TokenReview).',
  },
  'authentication-token-webhook-version': {
    type: 'string',
    default: 'v1beta1',
    values: ['v1', 'v1beta1'],
    description: 'API version of the TokenReviews sent to the webhook.',
  },
  'authentication-token-webhook-cache-ttl': {
    type: 'duration',
    default: 120_000,
    description: "How long to cache the token webhook's responses.",
  },
} as const satisfies FlagTable;

export interface TokenConfig {
  readonly bootstrap: boolean;
  readonly oidc: OidcOptions | undefined;
  readonly webhook: Omit<WebhookTokenOptions, 'audiences'> | undefined;
}

type Values = FlagValues<typeof tokenFlags>;

/** @throws UsageError with the flag's name. */
export async function readTokenConfig(flags: Values): Promise<TokenConfig> {
  const webhookFile = flags['authentication-token-webhook-config-file'];
  return {
    bootstrap: flags['enable-bootstrap-token-auth'],
    oidc: await readOidc(flags),
    webhook:
      webhookFile === ''
        ? undefined
        : {
            webhook: await readReviewWebhookConfig('authentication-token-webhook-config-file', webhookFile),
            version: flags['authentication-token-webhook-version'],
            cacheTtlMs: flags['authentication-token-webhook-cache-ttl'],
          },
  };
}

async function readOidc(flags: Values): Promise<OidcOptions | undefined> {
  const issuerUrl = flags['oidc-issuer-url'];
  const clientId = flags['oidc-client-id'];
  if (changedFlags(tokenFlags, flags).every((name) => !name.startsWith('oidc-'))) return undefined;
  if (flags['authentication-config'] !== '')
    throw new UsageError('authentication-config file and oidc-* flags are mutually exclusive');
  if (issuerUrl === '' || clientId === '')
    throw new UsageError('oidc-issuer-url and oidc-client-id must be specified together when any oidc flags are set');
  if (!URL.canParse(issuerUrl) || new URL(issuerUrl).protocol !== 'https:')
    throw new UsageError(`--oidc-issuer-url: ${JSON.stringify(issuerUrl)}: URL scheme must be https`);
  const signingAlgs = flags['oidc-signing-algs'];
  for (const each of signingAlgs)
    if (!oidcAlgorithms.includes(each)) throw new UsageError(`--oidc-signing-algs: unsupported signing alg: ${each}`);
  const claimRules = flags['oidc-required-claim'].map((each) => {
    const at = each.indexOf('=');
    if (at <= 0) throw new UsageError(`--oidc-required-claim: ${JSON.stringify(each)} must be KEY=VALUE`);
    return { claim: each.slice(0, at), requiredValue: each.slice(at + 1) };
  });
  const claim = flags['oidc-username-claim'];
  const given = flags['oidc-username-prefix'];
  const prefix = given === '-' || (given === '' && claim === 'email') ? '' : given === '' ? `${issuerUrl}#` : given;
  const groupsClaim = flags['oidc-groups-claim'];
  const groups = groupsClaim === '' ? undefined : { claim: groupsClaim, prefix: flags['oidc-groups-prefix'] };
  return {
    issuerUrl,
    audiences: [clientId],
    mapClaims: claimMapping({
      mappings: { username: { claim, prefix }, groups, extra: [] },
      claimRules,
      userRules: [],
    }),
    groupsClaim: groups?.claim,
    signingAlgs,
    ca: readCa(flags['oidc-ca-file']),
  };
}

/** An empty file is an error, because the host's CAs would be trusted instead. */
function readCa(path: string): string | undefined {
  if (path === '') return undefined;
  return blameFlag('oidc-ca-file', () => {
    const ca = readAsciiText(path);
    certificatesOf(ca);
    return ca;
  });
}
