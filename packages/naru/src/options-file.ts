import { readFile } from 'node:fs/promises';
import { UsageError } from '@naru/component';
import { validate, type NamedSchema } from '@naru/component/configuration';

/** A JSON file of a data dir; undefined if it does not exist. @throws UsageError that names the file and the field. */
export async function readOptionsFile<T>(path: string, schema: NamedSchema<T>): Promise<T | undefined> {
  let value: unknown;
  try {
    value = JSON.parse(await readFile(path, 'utf8'));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw new UsageError(`${path}: ${message}`, { cause: error });
  }
  return validate(schema, value, { source: path });
}
