/** The CEL selectors of dynamic resource allocation (k8s.io/dynamic-resource-allocation/cel). */
import type { Environment } from '@marcbachmann/cel-js';
import { parseQuantity, type Model } from '@naru/api';
import { celEnvironment } from './cel-environment.ts';
import { CelError, compileCel, type CelProgram } from './cel-program.ts';
import { MapWithDefault, toCel } from './cel-values.ts';
import { Semver } from './semver-functions.ts';

let environment: Environment | undefined;

/** @throws CelError if the expression is invalid. */
export function compileDeviceSelector(expression: string): CelProgram {
  return compileCel((environment ??= celEnvironment(['device'])), expression, 'bool');
}

/** Groups attributes or capacities by the domain of their names, which is the driver's by default. */
function byDomain<T>(driver: string, values: Record<string, T> = {}, convert: (value: T) => unknown): MapWithDefault {
  const domains = new MapWithDefault(new Map());
  for (const [name, value] of Object.entries(values)) {
    const slash = name.indexOf('/');
    const domain = slash < 0 ? driver : name.slice(0, slash);
    if (!domains.has(domain)) domains.set(domain, new Map());
    (domains.get(domain) as Map<string, unknown>).set(name.slice(slash + 1), convert(value));
  }
  return domains;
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
