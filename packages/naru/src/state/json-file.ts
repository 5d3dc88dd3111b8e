/** The JSON files that naru keeps for itself in a data directory. */
import { readFile } from 'node:fs/promises';
import { validate, type NamedSchema } from '@naru/component/configuration';

export const formatJson = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`;

/** Undefined if the file is missing or damaged. */
export async function readJsonFile<T>(source: string, schema: NamedSchema<T>): Promise<T | undefined> {
  const parse = (text: string): T => validate(schema, JSON.parse(text), { source });
  return await readFile(source, 'utf8')
    .then(parse)
    .catch(() => undefined);
}
