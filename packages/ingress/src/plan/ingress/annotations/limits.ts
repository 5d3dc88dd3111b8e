/** Reads the annotations that limit a client's requests and the speed of responses. */
import type { RequestLimits } from '../../model/protection.ts';
import type { Throttle } from '../../model/route.ts';
import { integer, ranges, type AnnotationReader } from './annotation-reader.ts';

/** ingress-nginx's default. */
const BURST_MULTIPLIER = 5;

/** A limit of 0 is no limit. */
export function readRequestLimits(reader: AnnotationReader, zone: string): RequestLimits | undefined {
  const limit = (name: string): number => reader.strictIfSet(name, integer) ?? 0;
  const [perSecond, perMinute, inFlight] = [limit('limit-rps'), limit('limit-rpm'), limit('limit-connections')];
  if (perSecond + perMinute + inFlight === 0) return undefined;
  const multiplier = reader.optional('limit-burst-multiplier', integer) ?? BURST_MULTIPLIER;
  const rate = (count: number, periodMs: number): RequestLimits['rates'] =>
    count === 0 ? [] : [{ perMs: count / periodMs, burst: count * multiplier }];
  return {
    zone,
    rates: [...rate(perSecond, 1000), ...rate(perMinute, 60_000)],
    inFlightMax: inFlight || Infinity,
    exempt: reader.optional('limit-allowlist', ranges(0)) ?? reader.optional('limit-whitelist', ranges(0)) ?? [],
  };
}

/** The annotations count KiB. */
export function readThrottle(reader: AnnotationReader): Throttle | undefined {
  const rate = reader.strictIfSet('limit-rate', integer) ?? 0;
  if (rate === 0) return undefined;
  return { bytesPerSecond: rate * 1024, afterBytes: (reader.optional('limit-rate-after', integer) ?? 0) * 1024 };
}
