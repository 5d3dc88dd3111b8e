import type { Bench } from './bench.ts';

/** Measurements of another benchmark that run together. */
export interface Part {
  /** The prefix of their names in the combined benchmark. */
  readonly of: string;
  readonly bench: Bench;
  /** Default: all. */
  readonly names?: readonly string[];
}

/** Runs the parts in turn, and goes on if one fails. A measurement's name is `PART/NAME`. */
export function combined(parts: readonly Part[]): Pick<Bench, 'names' | 'measure'> {
  const namesOf = ({ bench, names = bench.names }: Part): readonly string[] => names;
  return {
    names: parts.flatMap((part) => namesOf(part).map((name) => `${part.of}/${name}`)),
    async measure({ quick, only }, rows) {
      for (const part of parts) {
        const wanted = namesOf(part).filter((name) => only.includes(`${part.of}/${name}`));
        if (wanted.length === 0) continue;
        try {
          await part.bench.measure({ quick, only: wanted }, rows);
        } catch (error) {
          console.error(error);
          process.exitCode = 1;
          rows.push({ work: `${part.of}/${wanted.join()} failed, see above`, unit: '', ours: Number.NaN });
        }
      }
    },
  };
}
