import { print } from './machine.ts';

/** What a figure must reach: a multiple of the other's, or a bound of its own. */
export type Target =
  | { readonly kind: 'at least'; readonly ratio: number }
  | { readonly kind: 'at most'; readonly ratio: number }
  | { readonly kind: 'below' | 'above'; readonly bound: number };

/** One line of the table. */
export interface Row {
  /** Begins with spaces where it explains the row above. */
  readonly work: string;
  readonly unit: string;
  /** NaN: it could not be measured. */
  readonly ours: number;
  /** Absent where there is nobody to compare with. */
  readonly theirs?: number;
  readonly must?: Target;
  readonly aim?: Target;
}

/** Replaces a row's targets, which refer to etcd or kube-apiserver. */
export function noSlower({ must, aim: _aim, ...row }: Row): Row {
  return must === undefined || !('ratio' in must) ? row : { ...row, must: { kind: must.kind, ratio: 1 } };
}

/** Stands in for a measurement that this machine cannot make. */
export function notMeasured(work: string, reason: string): Row {
  return { work: `${work}: not measured, ${reason}`, unit: '', ours: Number.NaN };
}

export const isDetail = ({ work }: Row): boolean => work.startsWith(' ');

/** The figure that just reaches a target. */
function limitOf({ theirs = Number.NaN }: Row, target: Target): number {
  return 'bound' in target ? target.bound : target.ratio * theirs;
}

const isMinimum = ({ kind }: Target): boolean => kind === 'at least' || kind === 'above';

function reaches(row: Row, target: Target): boolean {
  return isMinimum(target) ? row.ours >= limitOf(row, target) : row.ours <= limitOf(row, target);
}

/** By what factor a row misses its target. Below 1 it meets it; a row that could not be measured is the worst. */
function shortfallOf(row: Row): number {
  if (Number.isNaN(row.ours)) return Number.MAX_VALUE;
  if (row.must === undefined) return 0;
  const factor = row.ours / limitOf(row, row.must);
  return (isMinimum(row.must) ? 1 / factor : factor) || 0;
}

/** Sorts rows by how far they are from their targets. Details stay below their row, and count for it. */
export function worstFirst(rows: readonly Row[]): readonly Row[] {
  const groups: Row[][] = [];
  for (const row of rows) {
    if (!isDetail(row) || groups.length === 0) groups.push([]);
    groups.at(-1)?.push(row);
  }
  const worstOf = (group: readonly Row[]): number => Math.max(...group.map(shortfallOf));
  return groups.toSorted((a, b) => worstOf(b) - worstOf(a)).flat();
}

function describe(target: Target, unit: string): string {
  if ('bound' in target) return `${target.kind === 'above' ? '>=' : '<='} ${target.bound} ${unit}`;
  return `${target.kind === 'at least' ? '>=' : '<='} ${target.ratio} x`;
}

function figure(value: number): string {
  if (!Number.isFinite(value)) return '';
  return value >= 100 ? value.toFixed(0) : value.toFixed(value >= 10 ? 1 : 2);
}

type Column = readonly [head: string, cell: (row: Row) => string];

function targetColumns(name: 'must' | 'aim', head: string, no: string): readonly Column[] {
  return [
    [
      name === 'must' ? 'target' : 'stretch goal',
      (row) => (row[name] === undefined ? '' : describe(row[name], row.unit)),
    ],
    [head, (row) => (row[name] === undefined ? '' : reaches(row, row[name]) ? 'yes' : no)],
  ];
}

/** Heads of the columns of figures. */
export interface Sides {
  readonly ours: string;
  /** Absent: there is nobody to compare with. */
  readonly theirs?: string;
}

/** Prints the rows as a table in Markdown. */
function printTable(rows: readonly Row[], sides: Sides): void {
  const theirs = ({ theirs = Number.NaN }: Row): number => theirs;
  const compared: readonly Column[] =
    sides.theirs === undefined
      ? []
      : [
          [sides.theirs, (row) => figure(theirs(row))],
          ['ratio', (row) => figure(row.ours / theirs(row))],
        ];
  const columns: readonly Column[] = [
    ['measurement', ({ work }) => work],
    ['unit', ({ unit }) => unit],
    [sides.ours, ({ ours }) => figure(ours)],
    ...compared,
    ...targetColumns('must', 'met', 'NO'),
    ...targetColumns('aim', 'reached', 'no'),
  ];
  const lines = [columns.map(([head]) => head), ...rows.map((row) => columns.map(([, cell]) => cell(row)))];
  const widths = columns.map((_, i) => Math.max(...lines.map((line) => line[i]?.length ?? 0)));
  const [head = [], ...rest] = lines;
  for (const line of [head, widths.map((width) => '-'.repeat(width)), ...rest])
    print(`| ${line.map((text, i) => text.padEnd(widths[i] ?? 0)).join(' | ')} |`);
}

/** Takes rows as they are measured. */
export interface RowSink {
  push(...rows: readonly Row[]): void;
}

/** Prints each row at once, so that an interrupted run loses nothing, and all of them as a table when it is disposed. */
export class ResultTable implements RowSink, Disposable {
  readonly #sides: Sides;
  readonly #order: (rows: readonly Row[]) => readonly Row[];
  readonly #rows: Row[] = [];

  constructor(sides: Sides, order = (rows: readonly Row[]) => rows) {
    this.#order = order;
    this.#sides = sides;
  }

  push(...rows: readonly Row[]): void {
    for (const row of rows) {
      this.#rows.push(row);
      const { work, unit, ours, theirs = Number.NaN } = row;
      const figures = [
        [this.#sides.ours, ours, unit],
        [this.#sides.theirs, theirs, unit],
        ['ratio', ours / theirs, ''],
      ] as const;
      const known = figures.flatMap(([name, value, suffix]) =>
        Number.isFinite(value) ? `${name} ${figure(value)} ${suffix}`.trimEnd() : [],
      );
      print(`  ${work}${known.length === 0 ? '' : `: ${known.join(', ')}`}`);
    }
  }

  [Symbol.dispose](): void {
    if (this.#rows.length > 0) printTable(this.#order(this.#rows), this.#sides);
  }
}
