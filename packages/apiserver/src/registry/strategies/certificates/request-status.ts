/** The `status` and `approval` subresources of a CertificateSigningRequest. Signers write the first, approvers the second. */
import {
  fieldForbidden,
  fieldInvalid,
  pushAll,
  type CertificateSigningRequest,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import { oneOf, required, unique } from '@naru/api/rules';
import { certificatesIn, pemBlocks } from '@naru/component';
import { conditionStatuses } from '../conditions.ts';
import { statusOf } from '../spec-of.ts';

type Status = NonNullable<CertificateSigningRequest['status']>;
type Condition = NonNullable<Status['conditions']>[number];

/** The conditions that only an approver may set. */
const decisions = ['Approved', 'Denied'];
/** The conditions that are final once set. */
const outcomes = [...decisions, 'Failed'];

const conditionsOf = (object: UnstructuredObject): Condition[] => statusOf<Status>(object).conditions ?? [];
const ofType = (conditions: readonly Condition[], wanted: string): Condition[] =>
  conditions.filter(({ type }) => type === wanted);

/** Fills in `lastUpdateTime` and `lastTransitionTime` on conditions that omit them. */
export function setConditionTimes(object: UnstructuredObject, old: UnstructuredObject, now: string): void {
  const before = new Map(conditionsOf(old).map((each) => [each.type, each]));
  for (const condition of conditionsOf(object)) {
    const last = before.get(condition.type);
    condition.lastUpdateTime ??= now;
    condition.lastTransitionTime ??= (last?.status === condition.status ? last?.lastTransitionTime : now) ?? now;
  }
}

/** Undoes a signer's changes to the decisions. An added or removed decision is left for validation to refuse. */
export function keepDecisions(object: UnstructuredObject, old: UnstructuredObject): void {
  const conditions = conditionsOf(object);
  for (const type of decisions) {
    const [now, before] = [ofType(conditions, type), ofType(conditionsOf(old), type)];
    if (now.length !== before.length) continue;
    for (const [i, each] of now.entries()) Object.assign(each, before[i]);
  }
}

/** Undoes an approver's change to the certificate. */
export function keepCertificate(object: UnstructuredObject, old: UnstructuredObject): void {
  const { certificate: _certificate, ...status } = statusOf<Status>(object);
  const { certificate } = statusOf<Status>(old);
  object['status'] = certificate === undefined ? status : { ...status, certificate };
}

export function validateApproval(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const conditions = conditionsOf(object);
  const errors: FieldError[] = [];
  const seen = new Set<string>();
  for (const [i, { type = '', status }] of conditions.entries()) {
    const path = `status.conditions[${i}]`;
    pushAll(errors, [
      ...required(`${path}.type`, type),
      ...oneOf(`${path}.status`, status, outcomes.includes(type) ? ['True'] : conditionStatuses),
      ...unique(`${path}.type`, type, seen),
    ]);
    if (decisions.includes(type) && decisions.every((each) => seen.has(each)))
      errors.push(fieldInvalid(`${path}.type`, type, 'Approved and Denied conditions are mutually exclusive'));
  }
  for (const type of outcomes)
    if (ofType(conditions, type).length < ofType(conditionsOf(old), type).length)
      errors.push(fieldForbidden('status.conditions', `updates may not remove a condition of type "${type}"`));
  return errors;
}

export function validateSigning(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const errors = validateApproval(object, old);
  for (const type of decisions)
    if (ofType(conditionsOf(object), type).length > ofType(conditionsOf(old), type).length)
      errors.push(fieldForbidden('status.conditions', `updates may not add a condition of type "${type}"`));
  const [certificate = '', before = ''] = [object, old].map((each) => statusOf<Status>(each).certificate);
  if (certificate === before) return errors;
  if (before !== '')
    errors.push(fieldForbidden('status.certificate', 'updates may not modify existing certificate content'));
  const problem = certificate === '' ? undefined : certificateProblem(Buffer.from(certificate, 'base64').toString());
  if (problem !== undefined) errors.push(fieldInvalid('status.certificate', '<certificate data>', problem));
  return errors;
}

function certificateProblem(pem: string): string | undefined {
  const blocks = pemBlocks(pem);
  for (const { type, hasHeaders, bytes } of blocks) {
    if (type !== 'CERTIFICATE') return `only CERTIFICATE PEM blocks are allowed, found ${JSON.stringify(type)}`;
    if (hasHeaders) return 'no PEM block headers are permitted';
    if (bytes.length === 0) return 'found CERTIFICATE PEM block containing 0 certificates';
    if (certificatesIn(bytes) === undefined) return 'x509: malformed certificate';
  }
  return blocks.length === 0 ? 'must contain at least one CERTIFICATE PEM block' : undefined;
}
