/** Validates the policy by which claims share a device's capacity. */
import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  isNegativeErrorMessage,
  parseQuantity,
  type FieldError,
} from '@naru/api';
import { boundedList } from './device-rules.ts';

const VALID_VALUES_MAX = 10;

interface ValidRange {
  min?: string;
  max?: string;
  step?: string;
}

export interface DeviceCapacity {
  value?: string;
  requestPolicy?: { default?: string; validValues?: string[]; validRange?: ValidRange };
}

const exceeds = (a: string, b: string): boolean => parseQuantity(a).compare(parseQuantity(b)) > 0;
const milli = (text: string): number => parseQuantity(text).milliValue();

export function validateRequestPolicy(path: string, { value = '0', requestPolicy = {} }: DeviceCapacity): FieldError[] {
  const { default: preset, validValues, validRange } = requestPolicy;
  if (validValues !== undefined && validRange !== undefined)
    return [
      fieldForbidden(
        path,
        'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time',
      ),
    ];
  const field = validValues === undefined ? 'validRange' : 'validValues';
  if (requestPolicy[field] === undefined) return [];
  if (preset === undefined) return [fieldRequired(`${path}.default`, `required when ${field} is defined`)];
  const limits = { capacity: value, preset };
  return validValues === undefined
    ? validateRange(`${path}.validRange`, validRange ?? {}, limits)
    : validateValues(`${path}.validValues`, validValues, limits);
}

interface Limits {
  readonly capacity: string;
  /** The amount of a request that names none. */
  readonly preset: string;
}

function validateValues(path: string, values: readonly string[], { capacity, preset }: Limits): FieldError[] {
  const errors = boundedList(
    path,
    values,
    { max: VALID_VALUES_MAX, keyOf: (each) => String(milli(each)) },
    (at, each) =>
      exceeds(each, capacity) ? [fieldInvalid(at, each, `option is larger than capacity value: ${capacity}`)] : [],
  );
  for (const [i, each] of values.entries())
    if (exceeds(values[i - 1] ?? each, each))
      errors.push(fieldInvalid(`${path}[${i}]`, each, 'values must be sorted in ascending order'));
  if (!values.some((each) => parseQuantity(each).equals(parseQuantity(preset))))
    errors.push(fieldInvalid(path, preset, 'default value is not valid according to the requestPolicy'));
  return errors;
}

function validateRange(path: string, { min, max, step }: ValidRange, { capacity, preset }: Limits): FieldError[] {
  if (min === undefined) return [fieldRequired(`${path}.min`, 'required when validRange is defined')];
  const errors: FieldError[] = [];
  const order = (field: string, low: string, high: string, detail: string): void => {
    if (exceeds(low, high)) errors.push(fieldInvalid(`${path}.${field}`, low, detail));
  };
  if (exceeds('0', min)) errors.push(fieldInvalid(`${path}.min`, min, isNegativeErrorMessage));
  order('min', min, capacity, `min is larger than capacity value: ${capacity}`);
  order('min', min, preset, `default is less than min: ${min}`);
  if (max !== undefined) {
    order('max', min, max, `min is larger than max: ${max}`);
    order('max', max, capacity, `max is larger than capacity value: ${capacity}`);
    order('max', preset, max, `default is more than max: ${max}`);
  }
  if (step === undefined) return errors;
  if (!exceeds(step, '0')) return [...errors, fieldInvalid(`${path}.step`, step, 'must be greater than zero')];
  const second = parseQuantity(min).add(parseQuantity(step)).toString();
  order('step', second, capacity, `one step ${second} is larger than capacity value: ${capacity}`);
  for (const each of [preset, max ?? min])
    if ((milli(each) - milli(min)) % milli(step) !== 0)
      errors.push(
        fieldInvalid(`${path}.step`, each, `value is not a multiple of a given step (${step}) from (${min})`),
      );
  return errors;
}
