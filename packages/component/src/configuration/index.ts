/**
 * What people write and save: YAML, CSV, text in its encodings, and the configuration files made of them. An entry of its own, since
 * most processes read none of it and need not load a YAML parser.
 */
export {
  decodeConfiguration,
  followFile,
  readConfigurationFile,
  readText,
  type ConfigurationFile,
} from './configuration-file.ts';
export { parseCsv, type CsvRecord } from './csv.ts';
export { decodeText, EncodingError } from './decode-text.ts';
export { Fields } from './fields.ts';
export { decodeYaml, type DecodedYaml } from './yaml-decoder.ts';
export { encodeYaml } from './yaml-encoder.ts';
export { DEPTH_MAX, YamlError } from './yaml-parser.ts';
