/** Decodes Prometheus's text format: `NAME[{LABEL="VALUE",…}] VALUE [TIMESTAMP]` on each line. */

export interface Sample {
  /** The labels, and the name as `__name__`. */
  readonly metric: Readonly<Record<string, string>>;
  readonly value: number;
}

function decodeSample(line: string): Sample {
  const [name = ''] = /^[\w:]+/u.exec(line) ?? [];
  const end = Math.max(line.lastIndexOf('}') + 1, name.length);
  const labels = line.slice(name.length, end).matchAll(/[{, ]+(\w+)="((?:[^"\\]|\\.)*)"/guy);
  const [text = ''] = line.slice(end).trim().split(/\s/u);
  const value = Number(text.replace(/Inf$/u, 'Infinity'));
  if (name === '' || text === '' || (Number.isNaN(value) && text !== 'NaN'))
    throw new Error(`not a line of Prometheus's text format: ${line}`);
  const entries = Array.from(labels, ([, key = '', escaped = '']): [string, string] => [
    key,
    escaped.replaceAll(/\\(.)/gu, (_, character: string) => (character === 'n' ? '\n' : character)),
  ]);
  return { metric: Object.fromEntries([['__name__', name], ...entries]), value };
}

export const decodeMetrics = (text: string): Sample[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map(decodeSample);
