/** Strict decoding and hot reloading of configuration files, such as those of apiserver.config.k8s.io. */
import { blameFlag, blameFlagAsync, UsageError } from '../process/flags.ts';
import type { Logger } from '../process/logger.ts';
import { realTime, type Clock } from '../time/clock.ts';
import type { NamedSchema } from './json-schema.ts';
import { readText } from './read-file.ts';
import { validate } from './validate.ts';
import { decodeYaml } from './yaml-decoder.ts';

/** A configuration file and its content at startup. */
export interface ConfigurationFile {
  readonly path: string;
  readonly text: string;
}

/** How often a file is checked for changes. */
const POLL_INTERVAL_MS = 2000;

export interface ConfigurationType {
  /** The flag that names the file. */
  readonly flag: string;
  /** If undefined, neither kind nor apiVersion is checked. */
  readonly kind?: string;
  readonly apiVersions?: readonly string[];
}

/** Decodes a YAML object, checking only its kind and apiVersion. @throws UsageError that names the flag. */
export function decodeDocument(
  text: string,
  { flag, kind, apiVersions = [] }: ConfigurationType,
): Record<string, unknown> {
  const { value, duplicates } = blameFlag(flag, () => decodeYaml(text));
  const [duplicate] = duplicates;
  if (duplicate !== undefined) throw new UsageError(`--${flag}: strict decoding error: yaml: ${duplicate}`);
  if (value === undefined || value === null) throw new UsageError(`--${flag}: the file is empty`);
  if (!isObject(value)) throw new UsageError(`--${flag}: must be an object`);
  if (kind !== undefined && (value['kind'] !== kind || !apiVersions.includes(String(value['apiVersion']))))
    throw new UsageError(
      `--${flag}: no kind ${JSON.stringify(value['kind'] ?? '')} is registered for version ${JSON.stringify(value['apiVersion'] ?? '')}; expected ${kind} of ${apiVersions.join(' or ')}`,
    );
  return value;
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Decodes a YAML object and validates it against `schema`. @throws UsageError that names the flag and the field. */
export function parseConfiguration<T>(text: string, schema: NamedSchema<T>, type: ConfigurationType): T {
  return validate(schema, decodeDocument(text, type), { source: `--${type.flag}` });
}

/** Reads and parses the file that a flag names. @throws UsageError, prefixed with the flag and the path. */
export async function loadConfigurationFile<T>(
  flag: string,
  path: string,
  parse: (text: string) => T | Promise<T>,
): Promise<T> {
  const { text } = await readConfigurationFile(flag, path);
  try {
    return await parse(text);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw new UsageError(`--${flag}: ${path}: ${error.message.replace(`--${flag}: `, '')}`, { cause: error });
  }
}

/** Reads the file that a flag names. @throws UsageError. */
export async function readConfigurationFile(flag: string, path: string): Promise<ConfigurationFile> {
  return { path, text: await blameFlagAsync(flag, async () => await readText(path)) };
}

/**
 * Polls a file until the signal aborts, and calls `apply` when it changes. If `apply` throws, the previous configuration stays in
 * effect.
 */
export async function followFile(
  { path, text }: ConfigurationFile,
  options: {
    readonly clock: Clock;
    readonly logger: Logger;
    readonly apply: (text: string) => Promise<void>;
    /** Default: `readText`. */
    readonly read?: (path: string) => Promise<string>;
  },
  signal: AbortSignal,
): Promise<void> {
  const { clock, logger, apply, read = readText } = options;
  let seen = text;
  while (!signal.aborted) {
    await realTime(clock)
      .sleep(POLL_INTERVAL_MS, { signal })
      .catch(() => undefined);
    if (signal.aborted) return;
    try {
      const now = await read(path);
      if (now === seen) continue;
      seen = now;
      await apply(now);
      logger.info({ path }, 'reloaded');
    } catch (error) {
      logger.warn({ err: error, path }, 'failed to reload the file, keeping the previous configuration');
    }
  }
}
