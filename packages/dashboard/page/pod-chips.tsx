import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { PodState, PodSummary } from '../src/protocol.ts';
import { usePage } from './context.ts';
import { StateIcon } from './state-badge.tsx';

/** Larger groups are drawn without names. */
const NAMED_MAX = 12;
const SHOWN_MAX = 32;

const lifecycle: readonly PodState[] = [
  'pending',
  'starting',
  'ready',
  'notReady',
  'failing',
  'terminating',
  'completed',
  'failed',
];
const urgency: readonly PodState[] = [
  'failing',
  'notReady',
  'pending',
  'starting',
  'terminating',
  'failed',
  'ready',
  'completed',
];

/** The first `limit` items, and a button that reveals the rest. */
export function useLimit<T>(items: readonly T[], limit: number): readonly [readonly T[], JSX.Element | undefined] {
  const { t } = usePage();
  const [showsAll, setShowsAll] = useState(false);
  if (showsAll || items.length <= limit) return [items, undefined];
  const more = (
    <button type="button" class="quiet" onClick={() => setShowsAll(true)}>
      {t.showAll(items.length)}
    </button>
  );
  return [items.slice(0, limit), more];
}

export function PodChips({ pods }: { readonly pods: readonly PodSummary[] }): JSX.Element {
  const { t, select } = usePage();
  const isLarge = pods.length > NAMED_MAX;
  // If some pods are hidden, those that need attention are not among them.
  const ordered =
    pods.length > SHOWN_MAX ? pods.toSorted((a, b) => urgency.indexOf(a.state) - urgency.indexOf(b.state)) : pods;
  const [shown, more] = useLimit(ordered, SHOWN_MAX);
  return (
    <div class="chips">
      {shown.map(({ uid, namespace, name, state, readyContainers, status }) => {
        const label = `${namespace}/${name}: ${t.podStates[state]} (${readyContainers} ${status})`;
        return (
          <button
            type="button"
            key={uid}
            class={`chip pod ${state}`}
            title={label}
            aria-label={label}
            onClick={() => select({ uid })}
          >
            <StateIcon state={state} />
            {!isLarge && <span>{shortName(name)}</span>}
          </button>
        );
      })}
      {more}
    </div>
  );
}

/** Drops the template hash from the name of a Deployment's pod. */
const shortName = (name: string): string => name.replace(/-[bcdfghj-np-tv-z2-9]{8,10}-([a-z0-9]{5})$/u, '…$1');

export function PodLegend(): JSX.Element {
  const { t } = usePage();
  return (
    <p class="legend">
      {lifecycle.map((state) => (
        <span key={state}>
          <StateIcon state={state} />
          {t.podStates[state]}
        </span>
      ))}
    </p>
  );
}
