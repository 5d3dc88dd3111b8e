/** The status of a PodCertificateRequest. Its signer writes it once: to issue a certificate, to deny one, or to report a failure. */
import {
  fieldInvalid,
  fieldRequired,
  fieldTooLong,
  parseTime,
  semanticDeepEqual,
  type FieldError,
  type PodCertificateRequest,
} from '@naru/api';
import { eachOf, optionalOneOf } from '@naru/api/rules';
import { certificateIn, dnsNamesOf, pemBlocks, publicKeyOfRequest } from '@naru/component';
import type { StrategyContext } from '../../strategy.ts';
import { validateConditions } from '../conditions.ts';

type Status = NonNullable<PodCertificateRequest['status']>;

const outcomes = ['Issued', 'Denied', 'Failed'];
const CHAIN = 'status.certificateChain';
const CHAIN_BYTES_MAX = 100 * 1024;
const MINUTE_MS = 60_000;

export function validateIssuance(
  { spec, status = {} }: PodCertificateRequest,
  { status: old = {} }: PodCertificateRequest,
  context?: StrategyContext,
): FieldError[] {
  const { conditions = [], ...fields } = status;
  const errors = [...validateOutcomes(conditions), ...validateConditions('status.conditions', conditions)];
  if (errors.length > 0 || semanticDeepEqual(status, old)) return errors;
  const refuse = (detail: string): FieldError[] => [fieldInvalid('status', undefined, detail)];
  if (old.conditions !== undefined) return refuse('immutable after PodCertificateRequest is issued, denied, or failed');
  const outcome = conditions[0]?.type;
  if (outcome === undefined)
    return refuse('status is immutable unless transitioning to "Issued", "Denied", or "Failed"');
  if (outcome === 'Issued') return validateChain(spec, status, parseTime(context?.now));
  return Object.keys(fields).length === 0
    ? []
    : refuse('non-condition status fields must be empty when denying or failing the PodCertificateRequest');
}

function validateOutcomes(conditions: NonNullable<Status['conditions']>): FieldError[] {
  const first = conditions.find(({ type }) => outcomes.includes(type));
  return eachOf('status.conditions.', conditions, (path, condition) => {
    const { type, status } = condition;
    if (!outcomes.includes(type)) return optionalOneOf(`${path}.type`, type, outcomes);
    const tooMany = 'There may be at most one condition with type "Issued", "Denied", or "Failed"';
    return [
      ...(condition === first ? [] : [fieldInvalid(`${path}.type`, type, tooMany)]),
      ...optionalOneOf(`${path}.status`, status, ['True']),
    ];
  });
}

function validateChain(spec: PodCertificateRequest['spec'], status: Status, nowMs: number): FieldError[] {
  const { certificateChain: chain = '' } = status;
  if (Buffer.byteLength(chain) > CHAIN_BYTES_MAX) return [fieldTooLong(CHAIN, CHAIN_BYTES_MAX)];
  const refuse = (detail: string): FieldError[] => [fieldInvalid(CHAIN, chain, detail)];
  const blocks = pemBlocks(chain);
  if (blocks.length === 0) return refuse('issued certificate chain must contain at least one certificate');
  if (blocks.some(({ type }) => type !== 'CERTIFICATE'))
    return refuse('issued certificate chain must consist entirely of CERTIFICATE PEM blocks');
  const [leaf, ...intermediates] = blocks.map(({ bytes }) => certificateIn(bytes));
  if (leaf === undefined) return refuse('leaf certificate does not parse as valid X.509');
  if (intermediates.includes(undefined)) return refuse('intermediate certificate does not parse as valid X.509');
  if (!leaf.publicKey.equals(publicKeyOfRequest(Buffer.from(spec.stubPKCS10Request, 'base64'))))
    return refuse('leaf certificate was not issued to the requested public key');
  const consistent = 'must be present and consistent with the issued certificate';
  const errors = dnsNamesOf(leaf).flatMap(validateDnsName);
  for (const [field, detail] of [
    ['notBefore', consistent],
    ['notAfter', consistent],
    ['beginRefreshAt', 'must be present and in the range [notbefore+10min, notafter-10min]'],
  ] as const)
    if (status[field] === undefined) errors.push(fieldRequired(`status.${field}`, detail));
  return errors.length > 0 ? errors : validateTimes(leaf, status, { nowMs, seconds: spec.maxExpirationSeconds ?? 0 });
}

function validateDnsName(name: string): FieldError[] {
  const rules = [
    [name === '', 'leaf certificate should not contain empty DNSName'],
    [name.includes('..'), "leaf certificate's DNSName should not contain '..'"],
    [name.startsWith('.') || name.endsWith('.'), "leaf certificate's DNSName should not start or end with '.'"],
  ] as const;
  return rules.flatMap(([isBroken, detail]) => (isBroken ? fieldInvalid(CHAIN, name, detail) : []));
}

/** Reports the first rule that is broken. `seconds` is the longest lifetime that the request allows. */
function validateTimes(
  leaf: { readonly validFromDate: Date; readonly validToDate: Date },
  status: Status,
  { nowMs, seconds }: { readonly nowMs: number; readonly seconds: number },
): FieldError[] {
  const [notBefore, notAfter] = [parseTime(status.notBefore), parseTime(status.notAfter)];
  const refresh = parseTime(status.beginRefreshAt);
  const rules = [
    [
      'notBefore',
      notBefore === leaf.validFromDate.getTime(),
      'must be set to the NotBefore time encoded in the leaf certificate',
    ],
    [
      'notBefore',
      Math.abs(notBefore - nowMs) <= 5 * MINUTE_MS,
      "must be set to within 5 minutes of kube-apiserver's current time",
    ],
    [
      'notAfter',
      notAfter === leaf.validToDate.getTime(),
      'must be set to the NotAfter time encoded in the leaf certificate',
    ],
    ['certificateChain', notAfter - notBefore >= 60 * MINUTE_MS, 'leaf certificate lifetime must be >= 1 hour'],
    [
      'certificateChain',
      notAfter - notBefore <= seconds * 1000,
      `leaf certificate lifetime must be <= spec.maxExpirationSeconds (${seconds})`,
    ],
    ['beginRefreshAt', refresh >= notBefore + 10 * MINUTE_MS, 'must be at least 10 minutes after status.notBefore'],
    ['beginRefreshAt', refresh <= notAfter - 10 * MINUTE_MS, 'must be at least 10 minutes before status.notAfter'],
  ] as const;
  const [field, , detail = ''] = rules.find(([, holds]) => !holds) ?? [];
  if (field === undefined) return [];
  return [fieldInvalid(`status.${field}`, field === 'certificateChain' ? undefined : status[field], detail)];
}
