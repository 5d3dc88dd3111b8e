import {
  formatLabelSelector,
  type Model,
  type MutatingAdmissionPolicy,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicyBinding,
  type ValidatingWebhookConfiguration,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

export const webhookConfigurationTable: TableConvertor = tableOf<ValidatingWebhookConfiguration>([
  nameColumn(),
  column('Webhooks', ({ webhooks }) => (webhooks ?? []).length, { type: 'integer' }),
  ageColumn(),
]);

const paramKindOf = ({ spec }: { readonly spec?: { readonly paramKind?: Model<'V1ParamKind'> } }): string =>
  spec?.paramKind === undefined ? '<unset>' : `${spec.paramKind.apiVersion ?? ''}/${spec.paramKind.kind ?? ''}`;

export const mutatingAdmissionPolicyTable: TableConvertor = tableOf<MutatingAdmissionPolicy>([
  nameColumn(),
  column('Mutations', ({ spec }) => (spec?.mutations ?? []).length, { type: 'integer' }),
  column('ParamKind', paramKindOf),
  ageColumn(),
]);

export const validatingAdmissionPolicyTable: TableConvertor = tableOf<ValidatingAdmissionPolicy>([
  nameColumn(),
  column('Validations', ({ spec }) => (spec?.validations ?? []).length, { type: 'integer' }),
  column('ParamKind', paramKindOf),
  ageColumn(),
]);

/** The table of both kinds of bindings. */
export const policyBindingTable: TableConvertor = tableOf<ValidatingAdmissionPolicyBinding>([
  nameColumn(),
  column('PolicyName', ({ spec }) => spec?.policyName ?? ''),
  column('ParamRef', ({ spec }) => {
    const reference = spec?.paramRef;
    if (reference === undefined) return '<unset>';
    const { namespace = '', name = '' } = reference;
    return name === '' ? formatLabelSelector(reference.selector) : `${namespace || '*'}/${name}`;
  }),
  ageColumn(),
]);
