/** Formats configurations, with one directive per line. Pure. */

type Lines = string | false | readonly string[];

export const joined = (...parts: readonly Lines[]): string =>
  parts
    .flat()
    .filter((each) => each !== false)
    .join('\n');

export const lines = <T>(items: Iterable<T>, line: (item: T) => string): string => Array.from(items, line).join('\n');

/** A section of HAProxy's configuration. */
export const section = (head: string, ...body: readonly Lines[]): string =>
  `${head}\n${joined(...body).replaceAll(/^(?=.)/gmu, '  ')}`;

/** A block of nginx's configuration. */
export const block = (head: string, ...body: readonly Lines[]): string => `${section(`${head} {`, ...body)}\n}`;
