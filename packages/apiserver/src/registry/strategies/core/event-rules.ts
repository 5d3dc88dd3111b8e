/** Validates Events. Requests to events.k8s.io get stricter rules than those to the core group, which must stay compatible. */
import { equalJson, fieldInvalid, fieldRequired, type CoreEvent, type FieldError } from '@naru/api';
import { dnsSubdomain, immutable, labelName } from '@naru/api/rules';

const REPORT_BYTES_MAX = 128;
const NOTE_BYTES_MAX = 1024;

function atMost(field: string, value: string, max: number): FieldError[] {
  return Buffer.byteLength(value) > max ? [fieldInvalid(field, '', `can have at most ${max} characters`)] : [];
}

function reportErrors(event: CoreEvent): FieldError[] {
  const { reportingComponent = '', reportingInstance, action, reason, message = '' } = event;
  return [
    ...(reportingComponent === '' ? [fieldRequired('reportingComponent')] : []),
    ...labelName('reportingComponent', reportingComponent),
    ...Object.entries({ reportingInstance, action, reason }).flatMap(([field, value = '']) =>
      value === '' ? [fieldRequired(field)] : atMost(field, value, REPORT_BYTES_MAX),
    ),
    ...atMost('message', message, NOTE_BYTES_MAX),
  ];
}

export function validateCoreEvent(event: CoreEvent): FieldError[] {
  const { involvedObject, metadata, eventTime } = event;
  const namespace = involvedObject?.namespace ?? '';
  // Events about cluster-scoped objects live in the default namespace. One with `eventTime` may also be in kube-system, and need
  // not be in the namespace of a namespaced object.
  const isPlaced =
    namespace === ''
      ? metadata.namespace === 'default' || (Boolean(eventTime) && metadata.namespace === 'kube-system')
      : Boolean(eventTime) || metadata.namespace === namespace;
  return [
    ...(isPlaced ? [] : [fieldInvalid('involvedObject.namespace', namespace, 'does not match event.namespace')]),
    ...(eventTime ? reportErrors(event) : []),
  ];
}

function validateSeries({ series }: CoreEvent): FieldError[] {
  if (series === undefined) return [];
  return [
    ...((series.count ?? 0) < 2 ? [fieldInvalid('series.count', '', 'should be at least 2')] : []),
    ...(series.lastObservedTime ? [] : [fieldRequired('series.lastObservedTime')]),
  ];
}

export function validateNewEvent(event: CoreEvent): FieldError[] {
  const { metadata, eventTime, type = '', firstTimestamp, lastTimestamp, count, source } = event;
  const { name = '' } = metadata;
  const errors = [...(name === '' ? [] : dnsSubdomain('metadata.name', name)), ...validateSeries(event)];
  if (!eventTime) errors.push(fieldRequired('eventTime'));
  if (type !== 'Normal' && type !== 'Warning') errors.push(fieldInvalid('type', '', `has invalid value: ${type}`));
  const deprecated = { firstTimestamp, lastTimestamp, count, source: source?.component || source?.host };
  for (const [field, value] of Object.entries(deprecated))
    if (value) errors.push(fieldInvalid(field, '', 'needs to be unset'));
  return errors;
}

const immutableFields = [
  'involvedObject',
  'reason',
  'message',
  'source',
  'firstTimestamp',
  'lastTimestamp',
  'count',
  'type',
  'eventTime',
  'action',
  'related',
  'reportingComponent',
  'reportingInstance',
] as const;

/** Through events.k8s.io, only the series and the metadata can change. */
export function validateEventChange(event: CoreEvent, old: CoreEvent): FieldError[] {
  return [
    ...(equalJson(event.series, old.series) ? [] : validateSeries(event)),
    ...immutableFields.flatMap((field) =>
      immutable(field === 'reportingComponent' ? 'reportingController' : field, event[field], old[field]),
    ),
  ];
}
