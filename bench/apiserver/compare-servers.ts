import { messageOf } from '@naru/component';
import { compareSides, type Figures, type Side } from '../compare.ts';
import { print } from '../machine.ts';

export const serverNames = { ours: 'naru', theirs: 'kube-apiserver' } as const satisfies Record<Side, string>;

/**
 * Like `compareSides`. A failure of kube-apiserver is printed, and leaves that round without its figures.
 * @throws Error that names the side if naru fails.
 */
export async function compareServers(
  rounds: number,
  measure: (side: Side) => Promise<Readonly<Record<string, number>>>,
): Promise<Figures> {
  return await compareSides(rounds, async (side) => {
    try {
      return await measure(side);
    } catch (error) {
      const message = `${serverNames[side]} failed: ${messageOf(error)}`;
      if (side === 'ours') throw new Error(message, { cause: error });
      print(message);
      return {};
    }
  });
}
