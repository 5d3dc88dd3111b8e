/** Validates the specs of PersistentVolumeClaims and claim templates. */
import { semanticDeepEqual } from '../equality.ts';
import { fieldForbidden, fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { Unvalidated } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { dnsLabel, dnsSubdomain, labelsOf, optionalOneOf, required } from './field-rules.ts';
import { validateLabelSelector } from './label-selectors.ts';
import { validateAnnotations } from './metadata.ts';
import { quantityAt, validateResourceAmount } from './resource-requirements.ts';

const accessModes = ['ReadOnlyMany', 'ReadWriteMany', 'ReadWriteOnce', 'ReadWriteOncePod'];

export function validateAccessModes(path: string, modes: readonly string[] = [], whyRequired = ''): FieldError[] {
  if (modes.length === 0) return [fieldRequired(path, whyRequired)];
  const errors = modes.flatMap((mode) => optionalOneOf(path, mode, accessModes));
  const known = modes.filter((mode) => accessModes.includes(mode));
  if (known.includes('ReadWriteOncePod') && known.some((mode) => mode !== 'ReadWriteOncePod'))
    errors.push(fieldForbidden(path, 'may not use ReadWriteOncePod with other access modes'));
  return errors;
}

export function positiveQuantity(path: string, amount: string): FieldError[] {
  const errors: FieldError[] = [];
  const quantity = quantityAt(path, amount, errors);
  if (quantity !== undefined && quantity.sign <= 0)
    errors.push(fieldInvalid(path, quantity.toString(), 'must be greater than zero'));
  return errors;
}

export type DataSource = Unvalidated<'V1TypedObjectReference'>;
export type ClaimSpec = Unvalidated<'V1PersistentVolumeClaimSpec'>;

export const storageOf = ({ resources }: ClaimSpec): string | undefined => resources?.requests?.['storage'];

function validateDataSource(path: string, source: DataSource | undefined): FieldError[] {
  if (source === undefined) return [];
  const { apiGroup = '', kind, name, namespace = '' } = source;
  const errors = [...required(`${path}.name`, name), ...required(`${path}.kind`, kind)];
  if (apiGroup !== '') pushAll(errors, dnsSubdomain(`${path}.apiGroup`, apiGroup));
  else if (kind !== 'PersistentVolumeClaim')
    errors.push(
      fieldInvalid(path, kind ?? '', "must be 'PersistentVolumeClaim' when referencing the default apiGroup"),
    );
  return namespace === '' ? errors : [...errors, ...dnsLabel(`${path}.namespace`, namespace)];
}

function validateDataSources(path: string, { dataSource, dataSourceRef }: ClaimSpec): FieldError[] {
  const errors = [
    ...validateDataSource(`${path}.dataSource`, dataSource),
    ...validateDataSource(`${path}.dataSourceRef`, dataSourceRef),
  ];
  if (dataSource === undefined || dataSourceRef === undefined) return errors;
  const { namespace = '', ...reference } = dataSourceRef;
  const field = `${path}.dataSource`;
  if (namespace !== '')
    errors.push(fieldInvalid(path, field, 'may not be specified when dataSourceRef.namespace is specified'));
  else if (!semanticDeepEqual(dataSource, reference))
    errors.push(fieldInvalid(path, field, 'must match dataSourceRef'));
  return errors;
}

/** Validates the spec of a claim or claim template. */
export function validateClaimSpec(path: string, spec: ClaimSpec = {}): FieldError[] {
  const storage = storageOf(spec);
  const className = (field: 'storageClassName' | 'volumeAttributesClassName'): FieldError[] => {
    const name = spec[field] ?? '';
    return name === '' ? [] : dnsSubdomain(`${path}.${field}`, name);
  };
  return [
    ...validateLabelSelector(`${path}.selector`, spec.selector),
    ...validateAccessModes(`${path}.accessModes`, spec.accessModes, 'at least 1 access mode is required'),
    ...(storage === undefined
      ? [fieldRequired(`${path}.resources[storage]`)]
      : [
          ...validateResourceAmount(`${path}.resources[storage]`, 'storage', storage).filter(
            ({ type }) => type === 'FieldValueInvalid',
          ),
          ...positiveQuantity(`${path}.resources[storage]`, storage),
        ]),
    ...className('storageClassName'),
    ...optionalOneOf(`${path}.volumeMode`, spec.volumeMode, ['Block', 'Filesystem']),
    ...validateDataSources(path, spec),
    ...className('volumeAttributesClassName'),
  ];
}

/** The claim template of an ephemeral volume. The claim's name and owner are derived from the pod. */
export type ClaimTemplate = Unvalidated<'V1PersistentVolumeClaimTemplate'>;

/** Validates the metadata of a template that may have only labels and annotations. */
export function validateTemplateMetadata(path: string, metadata: Unvalidated<'V1ObjectMeta'> = {}): FieldError[] {
  const { labels, annotations, ...others } = metadata;
  const fields = Object.entries(others).filter(
    ([, value]) => !semanticDeepEqual(value, '') && !semanticDeepEqual(value, undefined),
  );
  return [
    ...validateAnnotations(annotations, `${path}.annotations`),
    ...labelsOf(`${path}.labels`, labels),
    ...fields.map(([name]) =>
      fieldForbidden(`${path}.${name.slice(0, 1).toUpperCase()}${name.slice(1)}`, 'cannot be set'),
    ),
  ];
}

export function validateClaimTemplate(path: string, { metadata, spec }: ClaimTemplate): FieldError[] {
  return [...validateTemplateMetadata(`${path}.metadata`, metadata), ...validateClaimSpec(`${path}.spec`, spec)];
}
