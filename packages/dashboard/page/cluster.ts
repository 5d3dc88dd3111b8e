/** The page's copy of the cluster's state. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ControlPlaneView, ExampleView, Incident, Summary, Timeline, Update } from '../src/protocol.ts';
import { ApiError, get, readUpdates } from './api.ts';

const RECONNECT_MS = 1_000;
const INCIDENTS_MAX = 10;

export type Objects = ReadonlyMap<string, Summary>;

export interface Cluster {
  readonly example: ExampleView;
  readonly controlPlane: ControlPlaneView;
  readonly recent: Timeline;
  /** Newest first. */
  readonly incidents: readonly Incident[];
  /** Replaced only when an object changes, so that views can skip rendering. */
  readonly objects: Objects;
  readonly version: number;
}

export type Connection = 'connecting' | 'live' | 'lost' | 'refused';

function applyUpdate(previous: Cluster | undefined, update: Update): Cluster | undefined {
  // Only the first message of a stream has the example.
  const base = update.example === undefined ? previous : undefined;
  const { example = base?.example, controlPlane, recent, incidents, changed, removed, version } = update;
  if (example === undefined) return previous;
  let objects = base?.objects ?? new Map<string, Summary>();
  if (changed.length + removed.length > 0) {
    const next = new Map(objects);
    for (const each of changed) next.set(each.uid, each);
    for (const uid of removed) next.delete(uid);
    objects = next;
  }
  const firstNewMs = recent.writes[0]?.fromMs ?? Infinity;
  const earlier = base?.recent.writes.filter(({ fromMs, toMs }) => toMs >= recent.fromMs && fromMs < firstNewMs) ?? [];
  const unchanged = base?.incidents.filter(({ id }) => !incidents.some((each) => each.id === id)) ?? [];
  return {
    example,
    controlPlane,
    recent: { ...recent, writes: [...earlier, ...recent.writes] },
    incidents: [...incidents, ...unchanged].toSorted((a, b) => b.id - a.id).slice(0, INCIDENTS_MAX),
    objects,
    version,
  };
}

export interface Followed {
  readonly cluster: Cluster | undefined;
  readonly connection: Connection;
  /** The server's response to the last attempt, if it was refused. */
  readonly refusal: ApiError | undefined;
}

/**
 * Follows the stream for the life of the page. The last state stays visible while the connection is lost. It also retries after a
 * refusal, since another tab may store a new token, or close.
 */
export function useCluster(): Followed {
  const [cluster, setCluster] = useState<Cluster>();
  const [status, setStatus] = useState<Exclude<Connection, 'refused'> | ApiError>('connecting');
  useEffect(() => {
    const follow = async (): Promise<void> => {
      const error = await readUpdates((update) => {
        setCluster((previous) => applyUpdate(previous, update));
        setStatus('live');
      }).catch((cause: unknown) => cause);
      setStatus(error instanceof ApiError ? error : 'lost');
      setTimeout(() => void follow(), RECONNECT_MS);
    };
    void follow();
  }, []);
  return status instanceof ApiError
    ? { cluster, connection: 'refused', refusal: status }
    : { cluster, connection: status, refusal: undefined };
}

export interface Fetched<T> {
  readonly value?: T | undefined;
  readonly error?: string | undefined;
}

/** Fetches `path`, and again whenever `version` has changed. One request runs at a time, and the last value survives an error. */
export function useFetched<T>(path: string | undefined, version: number): Fetched<T> {
  const [result, setResult] = useState<Fetched<T> & { readonly path?: string; readonly version?: number }>({});
  const running = useRef<AbortController | undefined>(undefined);
  useEffect(
    () => () => {
      running.current?.abort();
      running.current = undefined;
    },
    [path],
  );
  useEffect(() => {
    if (path === undefined || running.current !== undefined || (result.path === path && result.version === version))
      return;
    const { signal } = (running.current = new AbortController());
    const finish = (outcome: Fetched<T>): void => {
      if (signal.aborted) return;
      running.current = undefined;
      setResult((last) => ({ value: last.path === path ? last.value : undefined, ...outcome, path, version }));
    };
    get<T>(path, signal).then(
      (value) => finish({ value }),
      (error: Error) => finish({ error: error.message }),
    );
  });
  return result.path === path ? result : {};
}

type OfKind<K extends Summary['kind']> = Summary & { readonly kind: K };

const collator = new Intl.Collator('en', { numeric: true });

/** The objects of the given kinds, by namespace and name. */
export function listOf<K extends Summary['kind']>(objects: Objects, ...kinds: readonly K[]): OfKind<K>[] {
  return [...objects.values()]
    .filter((each): each is OfKind<K> => kinds.some((kind) => kind === each.kind))
    .toSorted((a, b) => collator.compare(a.namespace, b.namespace) || collator.compare(a.name, b.name));
}
