/** The Prometheus text format, for samples with timestamps, which prom-client cannot write. */

export type Labels = Readonly<Record<string, string>>;
/** Labels or the result of `labelsText`, a value, and its time in milliseconds since the epoch. */
export type TextSample = readonly [Labels | string, number, (number | undefined)?];

const escaped = (text: string): string => text.replaceAll(/[\\"]/gu, String.raw`\$&`).replaceAll('\n', String.raw`\n`);

export const labelsText = (labels: Labels): string =>
  Object.entries(labels)
    .map(([label, text]) => `${label}="${escaped(text)}"`)
    .join(',');

export class MetricsText {
  readonly #lines: string[] = [];

  /** A family without samples is omitted, as upstream. */
  family(name: string, type: 'counter' | 'gauge', help: string, samples: readonly TextSample[]): this {
    if (samples.length > 0) this.#lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`);
    for (const [labels, value, timestamp] of samples) {
      const pairs = typeof labels === 'string' ? labels : labelsText(labels);
      const at = timestamp === undefined ? '' : ` ${Math.floor(timestamp)}`;
      this.#lines.push(`${name}${pairs === '' ? '' : `{${pairs}}`} ${value}${at}`);
    }
    return this;
  }

  toString(): string {
    return `${this.#lines.join('\n')}\n`;
  }
}
