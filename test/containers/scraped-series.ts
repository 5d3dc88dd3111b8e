export interface Series {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Parses the Prometheus text format. Label values must not contain quotes. */
export function parseSeries(text: string): readonly Series[] {
  return Array.from(text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)/gmu), ([, name = '', pairs = '', value]) => ({
    name,
    labels: Object.fromEntries(
      Array.from(pairs.matchAll(/(\w+)="([^"]*)"/gu), ([, label = '', text = '']) => [label, text]),
    ),
    value: Number(value),
  }));
}

/** The series that have the name and the labels. */
export function select(all: readonly Series[], name: string, labels: Series['labels'] = {}): readonly Series[] {
  return all.filter(
    (each) => each.name === name && Object.entries(labels).every(([label, text]) => each.labels[label] === text),
  );
}
