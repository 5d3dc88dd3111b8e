import { lookup } from 'node:dns/promises';
import type { Cidr } from '@naru/api';
import type { Clock } from '@naru/component';
import {
  formatEndpoint,
  isAllowedTarget,
  parseAddress,
  type Endpoints,
  type ExternalTarget,
} from './plan/request/endpoints.ts';

/** How long a result is used before it is refreshed in the background. */
const TTL_MS = 30_000;
const FAILURE_TTL_MS = 5000;
/** How long requests wait for the first result. */
const LOOKUP_MS_MAX = 5000;

export interface ExternalNameOptions {
  /** Loopback or link-local ranges to which names may resolve nevertheless. */
  readonly allowedCidrs: readonly Cidr[];
  /** Resolves a name to IP addresses; default: the system's resolver. */
  readonly resolve?: ((name: string) => Promise<readonly string[]>) | undefined;
}

interface Resolution {
  result: Promise<Endpoints>;
  /** Infinite while a lookup is in progress, so that there is one at a time. */
  expiresMs: number;
}

const ofSystem = async (name: string): Promise<readonly string[]> =>
  (await lookup(name, { all: true })).map(({ address }) => address);

/** Resolves ExternalName Services and FQDN endpoints. The proxy connects to the addresses checked here, never to the name. */
export class ExternalNames {
  readonly #options: ExternalNameOptions;
  readonly #clock: Clock;
  readonly #resolutions = new WeakMap<Endpoints, Resolution>();

  constructor(options: ExternalNameOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Adds the addresses of `endpoints.external`. Never rejects; a failure is the `problem` of the result. */
  async resolve(endpoints: Endpoints): Promise<Endpoints> {
    const known = this.#resolutions.get(endpoints);
    if (known !== undefined && this.#clock.monotonic() < known.expiresMs) return await known.result;
    const first = Promise.withResolvers<Endpoints>();
    const resolution = { result: known?.result ?? first.promise, expiresMs: Infinity };
    this.#resolutions.set(endpoints, resolution);
    const cancel = this.#clock.after(LOOKUP_MS_MAX, () =>
      first.resolve({ ...endpoints, problem: `timed out resolving ${endpoints.external?.[0]?.name}` }),
    );
    void this.#lookUpAll(endpoints).then((result) => {
      cancel();
      first.resolve(result);
      resolution.result = Promise.resolve(result);
      resolution.expiresMs = this.#clock.monotonic() + (result.addresses.length > 0 ? TTL_MS : FAILURE_TTL_MS);
    });
    return await resolution.result;
  }

  async #lookUpAll(endpoints: Endpoints): Promise<Endpoints> {
    const results = await Promise.all((endpoints.external ?? []).map(async (each) => await this.#lookUp(each)));
    const addresses = [...new Set([endpoints, ...results].flatMap((each) => each.addresses))].sort();
    return { ...endpoints, ...results.find(({ problem }) => problem !== undefined), addresses };
  }

  async #lookUp({ name, port }: ExternalTarget): Promise<Pick<Endpoints, 'addresses' | 'problem'>> {
    const { resolve = ofSystem, allowedCidrs } = this.#options;
    try {
      const found = (await resolve(name)).flatMap((each) => parseAddress(each) ?? []);
      const allowed = found.filter((each) => isAllowedTarget(each, allowedCidrs));
      // Many machines have no IPv6 route, so IPv6 addresses are used only if there are no others.
      const usable = allowed.some(({ family }) => family === 4)
        ? allowed.filter(({ family }) => family === 4)
        : allowed;
      if (usable.length > 0) return { addresses: usable.map((each) => formatEndpoint(each, port)) };
      const problem = `${name} resolves to a loopback or link-local address that --external-name-allowed-cidrs does not list`;
      return { addresses: [], problem };
    } catch (error) {
      return {
        addresses: [],
        problem: `failed to resolve ${name}: ${(error as NodeJS.ErrnoException).code ?? 'error'}`,
      };
    }
  }
}
