import type { JSX } from 'preact';
import type { MemberState, PodState, ProcessState } from '../src/protocol.ts';

export type State = MemberState | ProcessState | PodState;

const check = 'M3 8.5l3.5 3.5L13 4.5';
const cross = 'M4 4l8 8M12 4l-8 8';
const alert = 'M8 3v6.5M8 13v.01';
const clock = 'M8 2a6 6 0 1 0 .01 0M8 5v3.5l2 1.5';

/** Each state has its own shape, so that none depends on colour. */
const shapes = {
  leader: 'M2.5 12.5l-1-8 4 3L8 3l2.5 4.5 4-3-1 8z',
  follower: check,
  running: check,
  ready: check,
  completed: 'M4.5 4.5h7v7h-7z',
  electing: 'M5.5 5.5a2.5 2.5 0 1 1 3.5 2.3c-.7.4-1 .8-1 1.7M8 13v.01',
  catchingUp: 'M3 4l4 4-4 4M9 4l4 4-4 4',
  starting: clock,
  pending: 'M3 8v.01M8 8v.01M13 8v.01',
  paused: 'M5.5 3.5v9M10.5 3.5v9',
  notReady: 'M8 2a6 6 0 1 0 .01 0M5.5 8h5',
  failing: alert,
  down: cross,
  failed: 'M2.5 2.5h11v11h-11zM6 6l4 4M10 6l-4 4',
  terminating: cross,
} satisfies Record<State, string>;

export function StateIcon({ state }: { readonly state: State }): JSX.Element {
  return (
    <svg class={`icon ${state}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={shapes[state]} />
    </svg>
  );
}

export function StateBadge({ state, text }: { readonly state: State; readonly text: string }): JSX.Element {
  return (
    <span class={`badge ${state}`}>
      <StateIcon state={state} />
      {text}
    </span>
  );
}
