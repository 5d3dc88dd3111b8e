/** Decides whether a store member can be restarted without losing the quorum. Pure. */
import { quorumOf } from './store-status.ts';

export interface Voter {
  readonly name: string;
  readonly isUp: boolean;
}

/**
 * The members whose absence makes a restart of `name` unsafe; empty if it is safe. A store of one or two members loses its quorum
 * with any restart, so only an avoidable loss counts.
 */
export function blockersOfRestart(name: string, voters: readonly Voter[]): readonly string[] {
  const quorum = quorumOf(voters.length);
  const others = voters.filter((each) => each.name !== name);
  if (!voters.some((each) => each.name === name && each.isUp) || others.length < quorum) return [];
  const down = others.filter(({ isUp }) => !isUp).map((each) => each.name);
  return others.length - down.length < quorum ? down : [];
}
