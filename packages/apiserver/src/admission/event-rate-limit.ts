import { BoundedMap, type CoreEvent, newStatusError } from '@naru/api';
import type { Clock } from '@naru/component';
import type { ValueOf } from '@naru/component/configuration';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import type { eventRateLimitSchema } from './admission-config-schema.ts';
import { isResource } from './refusal.ts';

export type EventLimit = ValueOf<typeof eventRateLimitSchema>['limits'][number];

const DEFAULT_CACHE_SIZE = 4096;

/** The key of an event's token bucket, for each type of limit. */
const keyOf: Readonly<Record<EventLimit['type'], (attributes: AdmissionAttributes) => string>> = {
  Server: () => '',
  Namespace: ({ namespace }) => namespace,
  User: ({ user }) => user.name,
  SourceAndObject({ object }) {
    const { source, involvedObject: of } = object as unknown as Partial<CoreEvent>;
    return [source?.component, source?.host, of?.kind, of?.namespace, of?.name, of?.uid, of?.apiVersion].join('');
  },
};

/** Limits the rate at which Events are written. Each limit has token buckets, of which it keeps the most recently used. */
export function eventRateLimit(limits: readonly EventLimit[], clock: Clock): AdmissionPlugin {
  const limiters = limits.map((limit) => ({
    ...limit,
    buckets: new BoundedMap<string, { tokens: number; atMs: number }>((limit.cacheSize ?? 0) || DEFAULT_CACHE_SIZE),
  }));
  return {
    name: 'EventRateLimit',
    handles: (operation, resource) =>
      (operation === 'CREATE' || operation === 'UPDATE') && isResource(resource, '', 'events'),
    validate(attributes) {
      if (attributes.dryRun) return;
      const nowMs = clock.monotonic();
      // An event takes a token of every limit, also if another one rejects it.
      const errors = limiters.flatMap(({ type, qps, burst, buckets }) => {
        const key = keyOf[type](attributes);
        const last = buckets.get(key) ?? { tokens: burst, atMs: nowMs };
        const tokens = Math.min(burst, last.tokens + ((nowMs - last.atMs) * qps) / 1000);
        buckets.set(key, { tokens: tokens < 1 ? tokens : tokens - 1, atMs: nowMs });
        return tokens < 1 ? [`limit reached on type ${type} for key ${key}`] : [];
      });
      if (errors.length === 0) return;
      const message = errors.length === 1 ? errors.join() : `[${errors.join(', ')}]`;
      throw newStatusError('TooManyRequests', `Too many requests: ${message}`);
    },
  };
}
