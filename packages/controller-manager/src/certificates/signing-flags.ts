/** Loads and validates the signers that the `--cluster-signing-*` flags configure. */
import { signerNames } from '@naru/api';
import { readKeyPairFlags, UsageError, type DynamicTls, type FlagTable, type FlagValues } from '@naru/component';

export interface SigningOptions {
  /** CA certificate and key by signer name. */
  readonly signers: ReadonlyMap<string, DynamicTls>;
  /** Maximum validity period of issued certificates. */
  readonly durationMs: number;
}

const file = (description: string): { type: 'string'; default: string; description: string } => ({
  type: 'string',
  default: '',
  description,
});
const certificateOf = (signer: string): ReturnType<typeof file> =>
  file(`CA certificate for the signer ${signer}. Cannot be combined with --cluster-signing-cert-file.`);
const keyOf = (signer: string): ReturnType<typeof file> =>
  file(`CA private key for the signer ${signer}. Cannot be combined with --cluster-signing-key-file.`);

export const signingFlags = {
  'cluster-signing-cert-file': file(
    'CA certificate for signing CertificateSigningRequests, used by all built-in signers.',
  ),
  'cluster-signing-key-file': file('Private key for --cluster-signing-cert-file.'),
  'cluster-signing-kube-apiserver-client-cert-file': certificateOf(signerNames.client),
  'cluster-signing-kube-apiserver-client-key-file': keyOf(signerNames.client),
  'cluster-signing-kubelet-client-cert-file': certificateOf(signerNames.kubeletClient),
  'cluster-signing-kubelet-client-key-file': keyOf(signerNames.kubeletClient),
  'cluster-signing-kubelet-serving-cert-file': certificateOf(signerNames.kubeletServing),
  'cluster-signing-kubelet-serving-key-file': keyOf(signerNames.kubeletServing),
  'cluster-signing-legacy-unknown-cert-file': certificateOf(signerNames.legacyUnknown),
  'cluster-signing-legacy-unknown-key-file': keyOf(signerNames.legacyUnknown),
  'cluster-signing-duration': {
    type: 'duration',
    default: 31_536_000_000,
    description: 'Maximum validity period of signed certificates. A request may ask for less.',
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof signingFlags>;

const ownFlagPrefixes = [
  [signerNames.client, 'cluster-signing-kube-apiserver-client'],
  [signerNames.kubeletClient, 'cluster-signing-kubelet-client'],
  [signerNames.kubeletServing, 'cluster-signing-kubelet-serving'],
  [signerNames.legacyUnknown, 'cluster-signing-legacy-unknown'],
] as const;

/** Returns undefined if no signer is configured. @throws UsageError naming the invalid flag. */
export async function readSigningOptions(values: Values): Promise<SigningOptions | undefined> {
  const all = await readKeyPairFlags(values, 'cluster-signing-cert-file', 'cluster-signing-key-file');
  const own = new Map<string, DynamicTls>();
  for (const [signer, name] of ownFlagPrefixes) {
    const pair = await readKeyPairFlags(values, `${name}-cert-file`, `${name}-key-file`);
    if (pair !== undefined) own.set(signer, pair);
  }
  if (all !== undefined && own.size > 0)
    throw new UsageError(
      'cannot specify --cluster-signing-{cert,key}-file and other --cluster-signing-*-file flags at the same time',
    );
  const signers = all === undefined ? own : new Map(Object.values(signerNames).map((signer) => [signer, all]));
  return signers.size === 0 ? undefined : { signers, durationMs: values['cluster-signing-duration'] };
}
