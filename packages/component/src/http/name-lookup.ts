import { lookup, type LookupAddress, type LookupOptions } from 'node:dns';
import type { LookupFunction } from 'node:net';

/** How long to wait for a fresh DNS result before falling back to the cached one. */
const FRESH_WITHIN_MS = 250;

export type Resolve = (hostname: string) => Promise<readonly LookupAddress[]>;

const ofSystem: Resolve = async (hostname) =>
  await new Promise((resolve, reject) =>
    lookup(hostname, { all: true }, (error, addresses) => (error === null ? resolve(addresses) : reject(error))),
  );

/**
 * A caching `lookup` for connections to a few hosts that come and go, such as containers. getaddrinfo blocks one of libuv's four
 * threads, for many seconds if the name is gone and the query times out. A few such calls stall all other lookups and file I/O.
 * This function therefore runs at most one lookup per name at a time, and returns the last result if the lookup is slow.
 */
export function cachedLookup(resolve: Resolve = ofSystem): LookupFunction {
  const known = new Map<string, readonly LookupAddress[]>();
  const asked = new Map<string, Promise<readonly LookupAddress[]>>();

  const ask = (hostname: string): Promise<readonly LookupAddress[]> => {
    const under = asked.get(hostname);
    if (under !== undefined) return under;
    const answer = resolve(hostname)
      .then((addresses) => {
        known.set(hostname, addresses);
        return addresses;
      })
      .finally(() => asked.delete(hostname));
    asked.set(hostname, answer);
    return answer;
  };

  const find = async (hostname: string): Promise<readonly LookupAddress[]> => {
    const answer = ask(hostname);
    const old = known.get(hostname);
    if (old === undefined) return await answer;
    const late = Promise.withResolvers<readonly LookupAddress[]>();
    const timer = setTimeout(() => late.resolve(old), FRESH_WITHIN_MS);
    // Avoid an unhandled rejection if the lookup fails after the cached result was returned.
    answer.catch(() => undefined);
    return await Promise.race([answer, late.promise]).finally(() => clearTimeout(timer));
  };

  return (hostname, options: LookupOptions, callback) => {
    void (async () => {
      let addresses: readonly LookupAddress[];
      try {
        addresses = await find(hostname);
      } catch (error) {
        callback(error as NodeJS.ErrnoException, []);
        return;
      }
      const { family } = options;
      const wanted = family === 4 || family === 6 ? addresses.filter((each) => each.family === family) : addresses;
      const [first] = wanted;
      if (first === undefined)
        callback(Object.assign(new Error(`getaddrinfo ENOTFOUND ${hostname}`), { code: 'ENOTFOUND' }), []);
      else if (options.all === true) callback(null, [...wanted]);
      else callback(null, first.address, first.family);
    })();
  };
}
