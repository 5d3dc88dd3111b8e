/** A CSV parser compatible with Go's encoding/csv: quotes may only enclose a whole field. */

export interface CsvRecord {
  /** The 1-based line on which the record starts. */
  readonly line: number;
  readonly fields: readonly string[];
}

/** Skips empty lines and lines that begin with `#`. @throws Error that names the line. */
export function parseCsv(input: string): CsvRecord[] {
  const text = input.replaceAll(/\r\n?/gu, '\n');
  const records: CsvRecord[] = [];
  let line = 1;
  for (let at = 0; at < text.length;) {
    const end = endOfLine(text, at);
    if (end === at || text[at] === '#') {
      at = end + 1;
      line++;
      continue;
    }
    const fields: string[] = [];
    const start = at;
    for (;;) {
      const field = text[at] === '"' ? quotedField(text, at) : plainField(text, at);
      if (typeof field === 'string') throw new Error(`parse error on line ${line}: ${field}`);
      fields.push(field.value);
      at = field.end + 1;
      if (text[field.end] !== ',') break;
    }
    records.push({ line, fields });
    line += text.slice(start, at).split('\n').length - 1;
  }
  return records;
}

interface Field {
  readonly value: string;
  /** The offset of the comma or line break that follows the field. */
  readonly end: number;
}

function plainField(text: string, start: number): Field | string {
  const lineEnd = endOfLine(text, start);
  const comma = text.indexOf(',', start);
  const end = comma === -1 ? lineEnd : Math.min(comma, lineEnd);
  const value = text.slice(start, end);
  return value.includes('"') ? 'bare " in non-quoted field' : { value, end };
}

function quotedField(text: string, start: number): Field | string {
  const wrong = 'extraneous or missing " in quoted-field';
  let quote = text.indexOf('"', start + 1);
  while (quote !== -1 && text[quote + 1] === '"') quote = text.indexOf('"', quote + 2);
  if (quote === -1) return wrong;
  const end = quote + 1;
  if (end < text.length && text[end] !== ',' && text[end] !== '\n') return wrong;
  return { value: text.slice(start + 1, quote).replaceAll('""', '"'), end };
}

function endOfLine(text: string, start: number): number {
  const end = text.indexOf('\n', start);
  return end === -1 ? text.length : end;
}
