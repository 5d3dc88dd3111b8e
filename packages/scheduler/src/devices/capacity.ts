/** Consumable capacity: how much of a device a request takes. */
import { parseQuantity, Quantity, type Model } from '@naru/api';
import type { PoolDevice } from './pool.ts';

/** Quantities by the names that the device gives its capacities. */
export type Amounts = Readonly<Record<string, string>>;

/** The name without its domain, if that is the driver's. */
const shortName = (name: string, driver: string): string =>
  name.startsWith(`${driver}/`) ? name.slice(driver.length + 1) : name;

/** Looks up an attribute or a capacity, whose name may omit the driver's domain. */
export function lookUp<T>(values: Readonly<Record<string, T>> = {}, name: string, driver: string): T | undefined {
  const short = shortName(name, driver);
  const key = [`${driver}/${short}`, short].find((each) => Object.hasOwn(values, each));
  return key === undefined ? undefined : values[key];
}

/** Rounds a request up to the next value that the capacity's policy allows. Undefined if there is none. */
function roundedUp(requested: string | undefined, capacity: Model<'V1DeviceCapacity'>): Quantity | undefined {
  const { default: byDefault, validRange, validValues } = capacity.requestPolicy ?? {};
  const wanted = parseQuantity(requested ?? byDefault ?? capacity.value);
  if (requested === undefined) return wanted;
  if (validValues !== undefined) return validValues.map(parseQuantity).find((each) => each.compare(wanted) >= 0);
  if (validRange === undefined) return wanted;
  const min = parseQuantity(validRange.min);
  if (wanted.compare(min) <= 0) return min;
  const step = validRange.step === undefined ? 0n : parseQuantity(validRange.step).nanos;
  const missing = step <= 0n ? 0n : (step - ((wanted.nanos - min.nanos) % step)) % step;
  const rounded = wanted.add(new Quantity(missing));
  return validRange.max === undefined || rounded.compare(parseQuantity(validRange.max)) <= 0 ? rounded : undefined;
}

/**
 * A request's consumption of each of the device's capacities; undefined if the device cannot satisfy it even when idle. A
 * capacity that the request does not name is consumed whole, unless it has a default.
 */
export function consumptionOf(requests: Amounts = {}, { device, pool }: PoolDevice): Amounts | undefined {
  if (Object.keys(requests).some((name) => lookUp(device.capacity, name, pool.driver) === undefined)) return undefined;
  const consumed: [string, string][] = [];
  for (const [name, capacity] of Object.entries(device.capacity ?? {})) {
    const amount = roundedUp(lookUp(requests, name, pool.driver), capacity);
    if (amount === undefined || amount.sign < 0 || amount.compare(parseQuantity(capacity.value)) > 0) return undefined;
    consumed.push([name, amount.toString()]);
  }
  return Object.fromEntries(consumed);
}

/** Whether the device has enough of each capacity for all these shares. */
export function hasCapacityFor(shares: readonly Amounts[], { device, pool }: PoolDevice): boolean {
  return Object.entries(device.capacity ?? {}).every(([name, { value }]) => {
    const total = shares.reduce((sum, share) => sum + parseQuantity(lookUp(share, name, pool.driver) ?? 0).nanos, 0n);
    return total <= parseQuantity(value).nanos;
  });
}
