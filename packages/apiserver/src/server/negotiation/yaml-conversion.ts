import { integerOf } from '@naru/api';
import { decodeYaml, EncodingError, YamlError } from '@naru/component/configuration';

/** A YAML body as JSON text with its duplicate keys, or the reason why it cannot be read. */
export type YamlConversion =
  | { readonly json: string; readonly duplicates: readonly string[]; readonly hasMoreDocuments?: true }
  | { readonly error: string };

export function convertYaml(bytes: Uint8Array): YamlConversion {
  try {
    const { value, ...findings } = decodeYaml(bytes, { integerOf, firstDocument: true });
    return { json: JSON.stringify(value ?? null), ...findings };
  } catch (error) {
    // RangeError: a chain of merge keys can be longer than the stack is deep.
    if (error instanceof YamlError || error instanceof EncodingError || error instanceof RangeError)
      return { error: error.message };
    throw error;
  }
}
