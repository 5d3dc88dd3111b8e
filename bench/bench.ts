import { benchOptions, type BenchOptions } from './options.ts';
import { ResultTable, type Row, type RowSink, type Sides } from './row.ts';

/** Measurements that make one table. */
export interface Bench {
  /** Of the measurements, as --only takes them. */
  readonly names: readonly string[];
  readonly usage: string;
  /** Whether it accepts --commit. */
  readonly takesCommit?: boolean;
  readonly sides: Sides;
  /** Adds the rows of the measurements that `options` name, each as soon as it is there. */
  readonly measure: (options: BenchOptions, rows: RowSink) => Promise<void>;
  /** Orders the rows of the final table. Default: as they were measured. */
  readonly order?: (rows: readonly Row[]) => readonly Row[];
}

/** A bench as a command: measures what its arguments ask for, and prints the table. */
export function commandOf(bench: Bench): (args: readonly string[]) => Promise<void> {
  return async (args) => {
    const options = benchOptions(args, bench);
    if (options === undefined) return;
    using table = new ResultTable(bench.sides, bench.order);
    await bench.measure(options, table);
  };
}
