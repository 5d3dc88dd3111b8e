import type {
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicyBinding,
  ValidatingWebhookConfiguration,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

export const webhookConfigurationTable: TableConvertor = tableOf<ValidatingWebhookConfiguration>([
  nameColumn(),
  column('Webhooks', ({ webhooks }) => (webhooks ?? []).length, { type: 'integer' }),
  ageColumn(),
]);

export const validatingAdmissionPolicyTable: TableConvertor = tableOf<ValidatingAdmissionPolicy>([
  nameColumn(),
  column('Validations', ({ spec }) => (spec?.validations ?? []).length, { type: 'integer' }),
  column('ParamKind', ({ spec }) =>
    spec?.paramKind === undefined ? '<unset>' : `${spec.paramKind.apiVersion ?? ''}/${spec.paramKind.kind ?? ''}`,
  ),
  ageColumn(),
]);

export const validatingAdmissionPolicyBindingTable: TableConvertor = tableOf<ValidatingAdmissionPolicyBinding>([
  nameColumn(),
  column('PolicyName', ({ spec }) => spec?.policyName ?? ''),
  column('ParamRef', ({ spec }) => {
    const reference = spec?.paramRef;
    if (reference === undefined) return '<unset>';
    const { namespace = '', name = '' } = reference;
    return namespace === '' ? name : `${namespace}/${name}`;
  }),
  ageColumn(),
]);
