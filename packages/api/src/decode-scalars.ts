/** Reproduces Go's error messages for invalid timestamps and base64. */

interface Element {
  /** The element's text in Go's time layout. */
  readonly layout: string;
  readonly pattern: RegExp;
  readonly range?: { readonly name: string; readonly min: number; readonly max: number };
}

const two = /^\d{2}/u;
const dash: Element = { layout: '-', pattern: /^-/u };
const colon: Element = { layout: ':', pattern: /^:/u };

const date: readonly Element[] = [
  { layout: '2006', pattern: /^\d{4}/u },
  dash,
  { layout: '01', pattern: two, range: { name: 'month', min: 1, max: 12 } },
  dash,
  { layout: '02', pattern: two, range: { name: 'day', min: 1, max: 31 } },
  { layout: 'T', pattern: /^T/u },
  { layout: '15', pattern: two, range: { name: 'hour', min: 0, max: 23 } },
  colon,
  { layout: '04', pattern: two, range: { name: 'minute', min: 0, max: 59 } },
  colon,
];
const zone: Element = { layout: 'Z07:00', pattern: /^(?:Z|[+-]\d{2}:\d{2})/u };
const second = { name: 'second', min: 0, max: 59 } as const;
const layouts: Readonly<Record<'Time' | 'MicroTime', readonly Element[]>> = {
  // Go accepts fractional seconds even if the layout has none.
  Time: [...date, { layout: '05', pattern: /^\d{2}(?:[.,]\d+)?/u, range: second }, zone],
  MicroTime: [
    ...date,
    { layout: '05', pattern: two, range: second },
    { layout: '.000000', pattern: /^[.,]\d{6}/u },
    zone,
  ],
};

/** time.Parse's error for a metav1.Time (RFC 3339) or metav1.MicroTime (six fractional digits), or undefined if valid. */
export function timeError(text: string, type: 'Time' | 'MicroTime'): string | undefined {
  const elements = layouts[type];
  let rest = text;
  let outOfRange: string | undefined;
  const numbers: number[] = [];
  for (const { layout, pattern, range } of elements) {
    const match = pattern.exec(rest)?.[0];
    if (match === undefined) {
      const whole = elements.map((each) => each.layout).join('');
      return `parsing time ${JSON.stringify(text)} as "${whole}": cannot parse ${JSON.stringify(rest)} as "${layout}"`;
    }
    const value = Number.parseInt(match, 10);
    if (/\d/u.test(layout)) numbers.push(value);
    if (range !== undefined && (value < range.min || value > range.max)) outOfRange ??= range.name;
    rest = rest.slice(match.length);
    if (outOfRange !== undefined) return `parsing time ${JSON.stringify(text)}: ${outOfRange} out of range`;
  }
  if (rest !== '') return `parsing time ${JSON.stringify(text)}: extra text: ${JSON.stringify(rest)}`;
  const [year = 0, month = 0, day = 0] = numbers;
  const lastDay = new Date(Date.UTC(year, month, 0)).getUTCDate();
  return day > lastDay ? `parsing time ${JSON.stringify(text)}: day out of range` : undefined;
}

/** V8 matches `\w` with a table, which is five times faster on random text than ranges. */
const base64OrUnderscores = /^[\w+/]*={0,2}$/u;

/** encoding/base64's error for padded standard base64, with the offset of the first bad byte. Undefined if valid. */
export function base64Error(text: string): string | undefined {
  if (text.length % 4 === 0 && base64OrUnderscores.test(text) && !text.includes('_')) return undefined;
  return `illegal base64 data at input byte ${corruptByte(text)}`;
}

function corruptByte(text: string): number {
  const foreign = text.search(/[^A-Za-z0-9+/]/u);
  if (foreign === -1) return text.length - (text.length % 4);
  const inQuantum = foreign % 4;
  if (text[foreign] !== '=' || inQuantum < 2) return foreign;
  if (inQuantum === 3) return foreign + 1;
  if (foreign + 1 === text.length) return text.length;
  return text[foreign + 1] === '=' ? foreign + 2 : foreign;
}
