/** Defaulting and validation of a HorizontalPodAutoscaler's `metrics` and `behavior`. */
import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isNegativeErrorMessage,
  parseQuantity,
  pushAll,
  type FieldError,
  type Unvalidated,
} from '@naru/api';
import { pathSegment, requiredDnsLabel, requiredPathSegment, validateContainerResourceName } from '@naru/api/rules';

type MetricTarget = Unvalidated<'V2MetricTarget'>;

interface MetricSource {
  name?: string;
  container?: string;
  metric?: { name?: string };
  describedObject?: { kind?: string; name?: string; apiVersion?: string };
  target?: MetricTarget;
}

/** The metric source is in the field named after `type`, such as `resource` for the type Resource. */
export type MetricSpec = { type?: string } & Readonly<Record<string, unknown>>;
type ScalingRules = Unvalidated<'V2HPAScalingRules'>;
export type Behavior = Unvalidated<'V2HorizontalPodAutoscalerBehavior'>;

const WINDOW_SECONDS_MAX = 3600;
const PERIOD_SECONDS_MAX = 1800;
const metricTypes = ['ContainerResource', 'External', 'Object', 'Pods', 'Resource'];

/** Fills in the unset fields of `behavior`. An absent `behavior` stays absent. */
export function setBehaviorDefaults(behavior: Behavior | undefined): void {
  if (behavior === undefined) return;
  const all = { type: 'Percent', value: 100, periodSeconds: 15 };
  const up = (behavior.scaleUp ??= {});
  up.stabilizationWindowSeconds ??= 0;
  up.selectPolicy ??= 'Max';
  up.policies ??= [{ type: 'Pods', value: 4, periodSeconds: 15 }, all];
  const down = (behavior.scaleDown ??= {});
  down.selectPolicy ??= 'Max';
  down.policies ??= [{ ...all }];
}

export function validateBehavior(behavior: Behavior | undefined): FieldError[] {
  return (['scaleUp', 'scaleDown'] as const).flatMap((direction) => {
    const rules = behavior?.[direction];
    return rules === undefined ? [] : validateRules(`spec.behavior.${direction}`, rules);
  });
}

function validateRules(path: string, rules: ScalingRules): FieldError[] {
  const { stabilizationWindowSeconds: seconds = 0, selectPolicy, policies = [] } = rules;
  const errors: FieldError[] = [];
  if (seconds < 0)
    errors.push(fieldInvalid(`${path}.stabilizationWindowSeconds`, seconds, 'must be greater than or equal to zero'));
  if (seconds > WINDOW_SECONDS_MAX)
    errors.push(
      fieldInvalid(
        `${path}.stabilizationWindowSeconds`,
        seconds,
        `must be less than or equal to ${WINDOW_SECONDS_MAX}`,
      ),
    );
  if (selectPolicy !== undefined && !['Disabled', 'Max', 'Min'].includes(selectPolicy))
    errors.push(fieldNotSupported(`${path}.selectPolicy`, selectPolicy, ['Disabled', 'Max', 'Min']));
  if (rules.tolerance !== undefined && parseQuantity(rules.tolerance).sign < 0)
    errors.push(fieldInvalid(`${path}.tolerance`, rules.tolerance, isNegativeErrorMessage));
  if (policies.length === 0) errors.push(fieldRequired(`${path}.policies`, 'must specify at least one Policy'));
  for (const [i, { type = '', value = 0, periodSeconds = 0 }] of policies.entries()) {
    const at = `${path}.policies[${i}]`;
    if (type !== 'Percent' && type !== 'Pods') errors.push(fieldNotSupported(`${at}.type`, type, ['Percent', 'Pods']));
    if (value <= 0) errors.push(fieldInvalid(`${at}.value`, value, 'must be greater than zero'));
    if (periodSeconds <= 0)
      errors.push(fieldInvalid(`${at}.periodSeconds`, periodSeconds, 'must be greater than zero'));
    if (periodSeconds > PERIOD_SECONDS_MAX)
      errors.push(
        fieldInvalid(`${at}.periodSeconds`, periodSeconds, `must be less than or equal to ${PERIOD_SECONDS_MAX}`),
      );
  }
  return errors;
}

export function validateMetrics(metrics: readonly MetricSpec[] | undefined): FieldError[] {
  return (metrics ?? []).flatMap((metric, i) => validateMetric(`spec.metrics[${i}]`, metric));
}

function validateMetric(path: string, metric: MetricSpec): FieldError[] {
  const { type = '' } = metric;
  if (type === '') return [fieldRequired(`${path}.type`, 'must specify a metric source type')];
  if (!metricTypes.includes(type)) return [fieldNotSupported(`${path}.type`, type, metricTypes)];
  const field = sourceField(type);
  const source = metric[field] as MetricSource | undefined;
  if (source === undefined)
    return [fieldRequired(`${path}.${field}`, 'must populate information for the given metric source')];
  const others = metricTypes.map(sourceField).filter((each) => each !== field && metric[each] !== undefined);
  return [
    ...validateSource(`${path}.${field}`, type, source),
    ...others.map((each) => fieldForbidden(`${path}.${each}`, 'must populate the given metric source only')),
  ];
}

const sourceField = (type: string): string => type.charAt(0).toLowerCase() + type.slice(1);

function validateDescribedObject(path: string, reference: MetricSource['describedObject'] = {}): FieldError[] {
  const { kind, name, apiVersion = '' } = reference;
  const errors = [...requiredPathSegment(`${path}.kind`, kind), ...requiredPathSegment(`${path}.name`, name)];
  if (apiVersion.split('/').length > 2)
    errors.push(fieldInvalid(`${path}.apiVersion`, apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
  return errors;
}

function validateSource(
  path: string,
  type: string,
  { name = '', container = '', metric, describedObject, target = {} }: MetricSource,
): FieldError[] {
  const at = `${path}.target`;
  const errors = validateTarget(at, target);
  const { value, averageValue, averageUtilization } = target;
  if (type === 'Resource' || type === 'ContainerResource') {
    if (name === '') errors.unshift(fieldRequired(`${path}.name`, 'must specify a resource name'));
    else if (type === 'ContainerResource') errors.unshift(...validateContainerResourceName(`${path}.name`, name));
    if (type === 'ContainerResource') pushAll(errors, requiredDnsLabel(`${path}.container`, container));
    if (averageUtilization === undefined && averageValue === undefined)
      errors.push(
        fieldRequired(`${at}.averageUtilization`, 'must set either a target raw value or a target utilization'),
      );
    if (averageUtilization !== undefined && averageValue !== undefined)
      errors.push(fieldForbidden(`${at}.averageValue`, 'may not set both a target raw value and a target utilization'));
    return errors;
  }
  if ((metric?.name ?? '') === '') errors.unshift(fieldRequired(`${path}.metric.name`, 'must specify a metric name'));
  pushAll(errors, pathSegment(`${path}.metric.name`, metric?.name));
  if (type === 'Object') pushAll(errors, validateDescribedObject(`${path}.describedObject`, describedObject));
  if (type === 'External' && value !== undefined && averageValue !== undefined)
    errors.push(fieldForbidden(`${at}.value`, 'may not set both a target value for metric and a per-pod target'));
  if (type === 'Pods') {
    if (averageValue === undefined)
      errors.push(fieldRequired(`${at}.averageValue`, 'must specify a positive target averageValue'));
  } else if (value === undefined && averageValue === undefined)
    errors.push(fieldRequired(`${at}.averageValue`, 'must set either a target value or averageValue'));
  return errors;
}

function validateTarget(
  path: string,
  { type = '', value, averageValue, averageUtilization }: MetricTarget,
): FieldError[] {
  const errors: FieldError[] = [];
  if (type === '') errors.push(fieldRequired(`${path}.type`, 'must specify a metric target type'));
  else if (!['Utilization', 'Value', 'AverageValue'].includes(type))
    errors.push(fieldInvalid(`${path}.type`, type, 'must be either Utilization, Value, or AverageValue'));
  for (const [field, amount] of Object.entries({ value, averageValue }))
    if (amount !== undefined && parseQuantity(amount).sign <= 0)
      errors.push(fieldInvalid(`${path}.${field}`, amount, 'must be positive'));
  if (averageUtilization !== undefined && averageUtilization < 1)
    errors.push(fieldInvalid(`${path}.averageUtilization`, averageUtilization, 'must be greater than 0'));
  return errors;
}
