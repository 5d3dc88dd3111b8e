import type { IpFamilyName } from '@naru/api';
import { ipsetOf, ipsets, type IpsetName } from './ipvs-rules.ts';

const names = Object.keys(ipsets) as readonly IpsetName[];

/** Tracks the ipsets of one IP family and computes the `ipset restore` input that updates them. */
export class Ipsets {
  readonly #family: IpFamilyName;
  /** The entries last applied; undefined if the kernel's state is unknown. */
  #applied: ReadonlyMap<IpsetName, ReadonlySet<string>> | undefined;

  constructor(family: IpFamilyName) {
    this.#family = family;
  }

  reset(): void {
    this.#applied = undefined;
  }

  /** Returns the commands that bring the sets to `wanted`, and assumes that they succeed. Call `reset` if they fail. */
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

  /** Replaces a set's contents with an atomic swap, because live rules match against it. */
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
