import { benchOptions, type BenchOptions } from './options.ts';
import { printTable, type Row, type Sides } from './row.ts';

/** Measurements that make one table. */
export interface Bench {
  /** Of the measurements, as --only takes them. */
  readonly names: readonly string[];
  readonly usage: string;
  /** Whether it accepts --commit. */
  readonly takesCommit?: boolean;
  readonly sides: Sides;
  /** Adds the rows of the measurements that `options` name, each as soon as it is there. */
  readonly measure: (options: BenchOptions, rows: Row[]) => Promise<void>;
}

/** A bench as a command: measures what its arguments ask for, and prints the table. */
export function commandOf(bench: Bench): (args: readonly string[]) => Promise<void> {
  return async (args) => {
    const options = benchOptions(args, bench);
    if (options === undefined) return;
    const rows: Row[] = [];
    try {
      await bench.measure(options, rows);
    } finally {
      // What was measured before something failed is not lost.
      printTable(rows, bench.sides);
    }
  };
}
