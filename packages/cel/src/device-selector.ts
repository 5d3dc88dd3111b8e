/** The CEL selectors of dynamic resource allocation (k8s.io/dynamic-resource-allocation/cel). */
import type { Environment } from '@marcbachmann/cel-js';
import { parseQuantity, type Model } from '@naru/api';
import { celEnvironment } from './cel-environment.ts';
import { CelError, compileCel, type CelProgram } from './cel-program.ts';
import { toCel } from './cel-values.ts';
import { Semver } from './semver-functions.ts';

let environment: Environment | undefined;

/** @throws CelError if the expression is invalid. */
export function compileDeviceSelector(expression: string): CelProgram {
  return compileCel((environment ??= celEnvironment(['device'])), expression, 'bool');
}

/**
 * Groups attributes or capacities by the domain of their names, which is the driver's by default. Looking up any other domain
 * gives an empty map.
 */
function byDomain<T>(
  driver: string,
  values: Record<string, T> = {},
  convert: (value: T) => unknown,
): Map<string, unknown> {
  const domains = new Map<string, Map<string, unknown>>();
  const get = (domain: string) => domains.get(domain) ?? new Map<string, unknown>();
  for (const [name, value] of Object.entries(values)) {
    const slash = name.indexOf('/');
    const domain = slash < 0 ? driver : name.slice(0, slash);
    domains.set(domain, get(domain).set(name.slice(slash + 1), convert(value)));
  }
  // cel-js does not accept a subclass of Map.
  return Object.assign(new Map(domains), { get });
}

/** @throws CelError if the evaluation fails or its result is not a boolean. */
export function deviceMatches(selector: CelProgram, driver: string, device: Model<'V1Device'>): boolean {
  const result = selector.evaluate({
    device: {
      driver,
      allowMultipleAllocations: device.allowMultipleAllocations === true,
      attributes: byDomain(driver, device.attributes, (attribute) =>
        attribute.version === undefined ? toCel(Object.values(attribute)[0]) : new Semver(attribute.version),
      ),
      capacity: byDomain(driver, device.capacity, ({ value }) => parseQuantity(value)),
    },
  });
  if (typeof result !== 'boolean') throw new CelError('CEL result could not be converted to bool');
  return result;
}
