/** Reads the flags of a command line, and formats them again for another naru. Pure. */
import type { CommandLine, Flag } from '@naru/component';

/** The last value of a flag. */
export const valueOf = ({ flags }: CommandLine, name: string): string | undefined =>
  flags.findLast((each) => each.name === name)?.value;

/** The flags as arguments, without those named in `except`. */
export const formatFlags = (flags: readonly Flag[], except: readonly string[] = []): readonly string[] =>
  flags.filter(({ name }) => !except.includes(name)).map(({ name, value }) => `--${name}=${value}`);
