import { type CoreEvent, type UnstructuredObject } from '@naru/api';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { validateCoreEvent, validateEventChange, validateNewEvent } from './event-rules.ts';

const eventOf = (object: UnstructuredObject): CoreEvent => object as unknown as CoreEvent;

type InvolvedField = 'kind' | 'namespace' | 'name' | 'uid' | 'apiVersion' | 'resourceVersion' | 'fieldPath';

const involved =
  (field: InvolvedField) =>
  (object: UnstructuredObject): string =>
    eventOf(object).involvedObject?.[field] ?? '';

const isStrict = (context: StrategyContext | undefined): boolean => context?.apiVersion === 'events.k8s.io/v1';

export const eventStrategy: Strategy = {
  applyDefaults(object) {
    const event = eventOf(object);
    event.source ??= {};
    event.reportingComponent ??= '';
    event.reportingInstance ??= '';
  },
  validate: (object, context) => [
    ...validateCoreEvent(eventOf(object)),
    ...(isStrict(context) ? validateNewEvent(eventOf(object)) : []),
  ],
  validateUpdate: (object, old, context) => [
    ...validateCoreEvent(eventOf(object)),
    ...(isStrict(context) ? validateEventChange(eventOf(object), eventOf(old)) : []),
  ],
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
