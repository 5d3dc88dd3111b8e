import { fieldInvalid, fieldRequired, type CoreEvent, type FieldError, type UnstructuredObject } from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { labelName } from '../field-rules.ts';

const eventOf = (object: UnstructuredObject): CoreEvent => object as unknown as CoreEvent;

type InvolvedField = 'kind' | 'namespace' | 'name' | 'uid' | 'apiVersion' | 'resourceVersion' | 'fieldPath';

const involved =
  (field: InvolvedField) =>
  (object: UnstructuredObject): string =>
    eventOf(object).involvedObject?.[field] ?? '';

const REPORT_CHARACTERS_MAX = 128;

function reportErrors({ reportingComponent = '', reportingInstance, action, reason }: CoreEvent): FieldError[] {
  const errors =
    reportingComponent === ''
      ? [fieldRequired('reportingController')]
      : labelName('reportingController', reportingComponent);
  for (const [field, value = ''] of Object.entries({ reportingInstance, action, reason }))
    if (value === '') errors.push(fieldRequired(field));
    else if (value.length > REPORT_CHARACTERS_MAX)
      errors.push(fieldInvalid(field, '', `can have at most ${REPORT_CHARACTERS_MAX} characters`));
  return errors;
}

export const eventStrategy: Strategy = {
  applyDefaults(object) {
    const event = eventOf(object);
    event.source ??= {};
    event.reportingComponent ??= '';
    event.reportingInstance ??= '';
  },
  validate(object) {
    const { involvedObject, metadata, eventTime } = eventOf(object);
    const namespace = involvedObject?.namespace ?? '';
    // An event with `eventTime` must identify its reporter, and need not be in the namespace of the involved object.
    if (eventTime !== undefined && eventTime !== null && namespace !== '') return reportErrors(eventOf(object));
    // Events about cluster-scoped objects live in the default namespace.
    const expected = namespace === '' ? 'default' : namespace;
    const isSystem = namespace === '' && metadata.namespace === 'kube-system';
    return expected === metadata.namespace || isSystem
      ? []
      : [fieldInvalid('involvedObject.namespace', namespace, 'does not match event.namespace')];
  },
  selectableFields: {
    'involvedObject.kind': involved('kind'),
    'involvedObject.namespace': involved('namespace'),
    'involvedObject.name': involved('name'),
    'involvedObject.uid': involved('uid'),
    'involvedObject.apiVersion': involved('apiVersion'),
    'involvedObject.resourceVersion': involved('resourceVersion'),
    'involvedObject.fieldPath': involved('fieldPath'),
    reason: (object) => eventOf(object).reason ?? '',
    reportingComponent: (object) => eventOf(object).reportingComponent ?? '',
    source: (object) => eventOf(object).source?.component ?? eventOf(object).reportingComponent ?? '',
    type: (object) => eventOf(object).type ?? '',
  },
  allowCreateOnUpdate: true,
};
