import { messageOf } from '../message-of.ts';
import { UsageError } from '../process/flags.ts';
import { DynamicTls } from './dynamic-tls.ts';
import { InvalidTlsError, type TlsFiles } from './tls.ts';

/**
 * Loads the files that flags name, such as `{ ca: 'client-ca-file' }`. A flag that is unset or empty is left out.
 * @throws UsageError that names the flag of the unreadable or invalid file
 */
export async function readTlsFlags<Flag extends string>(
  values: Readonly<Partial<Record<NoInfer<Flag>, string | undefined>>>,
  flags: Readonly<Partial<Record<keyof TlsFiles, Flag>>>,
): Promise<DynamicTls> {
  const pathOf = (flag: Flag | undefined): string | undefined => (flag === undefined ? undefined : values[flag]);
  try {
    return await DynamicTls.ofFiles({ ca: pathOf(flags.ca), cert: pathOf(flags.cert), key: pathOf(flags.key) });
  } catch (cause) {
    const { path } = cause as NodeJS.ErrnoException;
    const all = Object.values(flags);
    const unreadable = all.find((each) => path !== undefined && pathOf(each) === path);
    const flag = cause instanceof InvalidTlsError ? flags[cause.part] : unreadable;
    throw new UsageError(`--${flag ?? all.join(' or --')}: ${messageOf(cause)}`, { cause });
  }
}

/** Loads a certificate and its key; undefined if neither flag is set. @throws UsageError */
export async function readKeyPairFlags<Flag extends string>(
  values: Readonly<Partial<Record<NoInfer<Flag>, string | undefined>>>,
  cert: Flag,
  key: Flag,
): Promise<DynamicTls | undefined> {
  const given = [cert, key].filter((flag) => (values[flag] ?? '') !== '');
  if (given.length === 1) throw new UsageError(`--${cert} and --${key} must be given together`);
  return given.length === 0 ? undefined : await readTlsFlags(values, { cert, key });
}
