import { registerPlainValues, type Registry } from '@naru/component';

interface Availability {
  isAvailable: boolean;
  /** How often it became unavailable, by reason. */
  readonly outages: Map<string, number>;
}

/** The results of this server's availability checks, by APIService. Other API servers may get other results. */
export class AvailabilityMetrics {
  readonly #services = new Map<string, Availability>();

  constructor(registry: Registry) {
    registerPlainValues(
      registry,
      { name: 'aggregator_unavailable_apiservice', type: 'gauge', help: 'Whether an APIService is unavailable.' },
      () => Array.from(this.#services, ([name, { isAvailable }]) => [{ name }, isAvailable ? 0 : 1]),
    );
    registerPlainValues(
      registry,
      {
        name: 'aggregator_unavailable_apiservice_total',
        type: 'counter',
        help: 'Times that an available APIService became unavailable.',
      },
      () =>
        [...this.#services].flatMap(([name, { outages }]) =>
          Array.from(outages, ([reason, count]) => [{ name, reason }, count] as const),
        ),
    );
  }

  checked(name: string, { status, reason }: { readonly status: string; readonly reason: string }): void {
    const isAvailable = status === 'True';
    const known: Availability = this.#services.get(name) ?? { isAvailable, outages: new Map() };
    if (known.isAvailable && !isAvailable) known.outages.set(reason, (known.outages.get(reason) ?? 0) + 1);
    known.isAvailable = isAvailable;
    this.#services.set(name, known);
  }

  forget(name: string): void {
    this.#services.delete(name);
  }
}
