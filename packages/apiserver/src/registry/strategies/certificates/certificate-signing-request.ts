import { fieldInvalid, fieldRequired, pushAll, type FieldError, type Unvalidated } from '@naru/api';
import { optionalOneOf, unique, validateSignerName } from '@naru/api/rules';
import { requestProblem } from '@naru/component';
import { keepAllButStatus } from '../reset-fields.ts';
import type { Strategy } from '../../strategy.ts';
import { copyFields } from '../copy-fields.ts';
import { specOf } from '../spec-of.ts';
import {
  keepCertificate,
  keepDecisions,
  setConditionTimes,
  validateApproval,
  validateSigning,
} from './request-status.ts';

type CsrSpec = Unvalidated<'V1CertificateSigningRequestSpec'>;

const CSR_EXPIRATION_SECONDS_MIN = 600;

const keyUsages = [
  'any',
  'cert sign',
  'client auth',
  'code signing',
  'content commitment',
  'crl sign',
  'data encipherment',
  'decipher only',
  'digital signature',
  'email protection',
  'encipher only',
  'ipsec end system',
  'ipsec tunnel',
  'ipsec user',
  'key agreement',
  'key encipherment',
  'microsoft sgc',
  'netscape sgc',
  'ocsp signing',
  's/mime',
  'server auth',
  'signing',
  'timestamping',
];

const resetFields = {
  '': ['spec', 'status'],
  status: ['spec', 'status.conditions'],
  approval: ['spec', 'status.certificate'],
};

export const csrStrategy: Strategy = {
  resetFields,
  prepareForCreate(object, { user }) {
    object['status'] = {};
    const spec = (object['spec'] ??= {}) as Record<string, unknown>;
    for (const field of ['username', 'uid', 'groups', 'extra']) delete spec[field];
    if (user === undefined) return;
    spec['username'] = user.name;
    if (user.uid !== undefined && user.uid !== '') spec['uid'] = user.uid;
    spec['groups'] = [...user.groups];
    if (user.extra !== undefined) spec['extra'] = user.extra;
  },
  validate(object) {
    const { request = '', signerName = '', usages = [], expirationSeconds } = specOf<CsrSpec>(object);
    const errors: FieldError[] = [];
    const problem = requestProblem(request);
    if (problem !== undefined) errors.push(fieldInvalid('spec.request', request === '' ? null : request, problem));
    if (usages.length === 0) errors.push(fieldRequired('spec.usages'));
    const seen = new Set<string>();
    for (const [i, usage] of usages.entries()) {
      pushAll(errors, optionalOneOf(`spec.usages[${i}]`, usage, keyUsages));
      pushAll(errors, unique(`spec.usages[${i}]`, usage, seen));
    }
    pushAll(errors, validateSignerName('spec.signerName', signerName));
    if (expirationSeconds !== undefined && expirationSeconds < CSR_EXPIRATION_SECONDS_MIN)
      errors.push(
        fieldInvalid(
          'spec.expirationSeconds',
          expirationSeconds,
          'may not specify a duration less than 600 seconds (10 minutes)',
        ),
      );
    return errors;
  },
  prepareForUpdate(object, old) {
    copyFields(object, old, 'spec', 'status');
  },
  validateUpdate: () => [],
  prepareForStatusUpdate(object, old, { now }) {
    keepAllButStatus(object, old, { resetFields });
    keepDecisions(object, old);
    setConditionTimes(object, old, now);
  },
  validateStatusUpdate: validateSigning,
  subresources: {
    approval: {
      prepareForUpdate(object, old, { now }) {
        copyFields(object, old, 'spec');
        keepCertificate(object, old);
        setConditionTimes(object, old, now);
      },
      validateUpdate: validateApproval,
    },
  },
  selectableFields: {
    'spec.signerName': (object) => specOf<CsrSpec>(object).signerName ?? '',
  },
};
