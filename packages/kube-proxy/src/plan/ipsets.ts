import type { IPFamily } from './endpoints.ts';
import { ipsetOf, ipsets, type IpsetName } from './ipvs-rules.ts';

const names = Object.keys(ipsets) as readonly IpsetName[];

/** The ipsets of one address family: what the kernel has, and the lines for `ipset restore` that lead to what is wanted. */
export class Ipsets {
  readonly #family: IPFamily;
  /** Undefined: nobody knows. */
  #applied: ReadonlyMap<IpsetName, ReadonlySet<string>> | undefined;

  constructor(family: IPFamily) {
    this.#family = family;
  }

  get isUnknown(): boolean {
    return this.#applied === undefined;
  }

  reset(): void {
    this.#applied = undefined;
  }

  /** A text is taken to have worked, unless `reset` says that nobody knows. */
  restore(wanted: ReadonlyMap<IpsetName, ReadonlySet<string>>): readonly string[] {
    const applied = this.#applied;
    this.#applied = wanted;
    const none: ReadonlySet<string> = new Set();
    return names.flatMap((name) => {
      const set = ipsetOf(this.#family, name);
      const entries = wanted.get(name) ?? none;
      if (applied === undefined) return this.#replace(set, ipsets[name], entries);
      const known = applied.get(name) ?? none;
      return [
        ...[...entries.difference(known)].map((entry) => `add ${set} ${entry}`),
        ...[...known.difference(entries)].map((entry) => `del ${set} ${entry}`),
      ];
    });
  }

  /** In one step, since rules look into it. */
  #replace(set: string, type: string, entries: ReadonlySet<string>): readonly string[] {
    const family = this.#family === 'IPv4' ? 'inet' : 'inet6';
    const next = `${set}-NEW`;
    return [
      ...[set, next].map((each) => `create ${each} ${type} family ${family}`),
      `flush ${next}`,
      ...[...entries].map((entry) => `add ${next} ${entry}`),
      `swap ${next} ${set}`,
      `destroy ${next}`,
    ];
  }
}
