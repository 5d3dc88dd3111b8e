/**
 * Parsers for user-written files: YAML, CSV, text encodings and configuration files. This is a separate entry point, since most
 * processes need none of it.
 */
export {
  followFile,
  loadConfigurationFile,
  parseConfiguration,
  readConfigurationFile,
  type ConfigurationFile,
} from './configuration-file.ts';
export { parseCsv, type CsvRecord } from './csv.ts';
export { decodeText, EncodingError } from './decode-text.ts';
export { readText } from './read-file.ts';
export { jsonSchema, type NamedSchema, type Schema, type ValueOf } from './json-schema.ts';
export { fieldError, unsupportedValue, validate } from './validate.ts';
export { decodeYaml, splitYamlDocuments } from './yaml-decoder.ts';
export { editYaml } from './yaml-editor.ts';
export { encodeYaml } from './yaml-encoder.ts';
export { DEPTH_MAX, YamlError } from './yaml-parser.ts';
