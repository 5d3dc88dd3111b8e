import { type CoreEvent } from '@naru/api';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { validateCoreEvent, validateEventChange, validateNewEvent } from './event-rules.ts';

type InvolvedField = 'kind' | 'namespace' | 'name' | 'uid' | 'apiVersion' | 'resourceVersion' | 'fieldPath';

const involved =
  (field: InvolvedField) =>
  (object: CoreEvent): string =>
    object.involvedObject?.[field] ?? '';

const isStrict = (context: StrategyContext | undefined): boolean => context?.apiVersion === 'events.k8s.io/v1';

export const eventStrategy: Strategy<CoreEvent> = {
  defaultPropagation: 'Unsupported',
  applyDefaults(object) {
    const event = object;
    event.source ??= {};
    event.reportingComponent ??= '';
    event.reportingInstance ??= '';
  },
  validate: (object, context) => [...validateCoreEvent(object), ...(isStrict(context) ? validateNewEvent(object) : [])],
  validateUpdate: (object, old, context) => [
    ...validateCoreEvent(object),
    ...(isStrict(context) ? validateEventChange(object, old) : []),
  ],
  selectableFields: {
    'involvedObject.kind': involved('kind'),
    'involvedObject.namespace': involved('namespace'),
    'involvedObject.name': involved('name'),
    'involvedObject.uid': involved('uid'),
    'involvedObject.apiVersion': involved('apiVersion'),
    'involvedObject.resourceVersion': involved('resourceVersion'),
    'involvedObject.fieldPath': involved('fieldPath'),
    reason: (object) => object.reason ?? '',
    reportingComponent: (object) => object.reportingComponent ?? '',
    source: (object) => object.source?.component ?? object.reportingComponent ?? '',
    type: (object) => object.type ?? '',
  },
  allowCreateOnUpdate: true,
};
