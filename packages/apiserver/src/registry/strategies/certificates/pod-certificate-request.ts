import { fieldInvalid, fieldTooLong, type FieldError, type PodCertificateRequest } from '@naru/api';
import {
  certificateSecondsOf,
  dnsSubdomain,
  immutable,
  maxBytes,
  validateSignerName,
  validateUserAnnotations,
} from '@naru/api/rules';
import { publicKeyOfRequest, signatureProblem } from '@naru/component';
import type { Strategy } from '../../strategy.ts';
import { keepAllButStatusAndManagedFields } from '../reset-fields.ts';
import { validateIssuance } from './pod-certificate-status.ts';

const DEFAULT_SECONDS = 86_400;
const UID_BYTES_MAX = 128;
const STUB_BYTES_MAX = 10 * 1024;

const validateUid = (path: string, uid: string): FieldError[] =>
  uid === '' ? [fieldInvalid(path, uid, 'must not be empty')] : maxBytes(path, uid, UID_BYTES_MAX);

/** The stub is a PKCS #10 request that only carries the public key, and proves that the kubelet has the private one. */
function validateStub(stub = ''): FieldError[] {
  const path = 'spec.stubPKCS10Request';
  const invalid = (detail: string, value?: string): FieldError[] => [fieldInvalid(path, value, detail)];
  const request = Buffer.from(stub, 'base64');
  if (request.length > STUB_BYTES_MAX) return [fieldTooLong(path, STUB_BYTES_MAX)];
  try {
    const { asymmetricKeyType: type, asymmetricKeyDetails: details } = publicKeyOfRequest(request);
    const { modulusLength: bits = 0, namedCurve = '' } = details ?? {};
    if (type === 'rsa' && bits !== 3072 && bits !== 4096)
      return invalid('RSA keys must have modulus size 3072 or 4096', `${bits}-bit modulus`);
    if (namedCurve === 'secp224r1')
      return invalid('elliptic public keys must use curve P256, P384, or P521', 'curve P-224');
    if (type !== 'rsa' && type !== 'ec' && type !== 'ed25519')
      return invalid('unknown public key type; supported types are Ed25519, ECDSA, and RSA');
    return signatureProblem(request) === undefined ? [] : invalid('invalid signature');
  } catch {
    return invalid('must be a valid PKCS#10 CSR');
  }
}

function validate({ spec }: PodCertificateRequest): FieldError[] {
  const { maxExpirationSeconds: seconds = DEFAULT_SECONDS } = spec;
  const { min, max } = certificateSecondsOf(spec.signerName);
  return [
    ...validateSignerName('spec.signerName', spec.signerName),
    ...validateUserAnnotations('spec.unverifiedUserAnnotations', spec.unverifiedUserAnnotations),
    ...(['pod', 'serviceAccount', 'node'] as const).flatMap((each) => [
      ...dnsSubdomain(`spec.${each}Name`, spec[`${each}Name`]),
      ...validateUid(`spec.${each}UID`, spec[`${each}UID`]),
    ]),
    ...(seconds >= min && seconds <= max
      ? []
      : [fieldInvalid('spec.maxExpirationSeconds', seconds, `must be in the range [${min}, ${max}]`)]),
    ...validateStub(spec.stubPKCS10Request),
  ];
}

export const podCertificateRequestStrategy: Strategy<PodCertificateRequest> = {
  emptyStatus: {},
  applyDefaults({ spec }) {
    spec.maxExpirationSeconds ??= DEFAULT_SECONDS;
  },
  validate,
  validateUpdate: (request, old) => immutable('spec', request.spec, old.spec),
  resetFields: { '': [] },
  prepareForStatusUpdate: keepAllButStatusAndManagedFields,
  validateStatusUpdate: validateIssuance,
  selectableFields: {
    'spec.nodeName': ({ spec }) => spec?.nodeName ?? '',
    'spec.podName': ({ spec }) => spec?.podName ?? '',
    'spec.signerName': ({ spec }) => spec?.signerName ?? '',
  },
  allowUnconditionalUpdate: false,
};
