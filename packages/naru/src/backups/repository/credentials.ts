/** The file of --backup-credentials, in the format of a shell's or systemd's environment file. */
import { parseEnv } from 'node:util';
import { messageOf, readText } from '@naru/component';
import { isRepositoryVariable, type Repository } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';

/** No message quotes the file. @throws RefusedError */
export async function readCredentials(file: string): Promise<Repository['variables']> {
  const invalid = (problem: string): Error => new RefusedError(`--backup-credentials ${file}: ${problem}`);
  const text = await readText(file).catch((error: unknown) => {
    throw invalid(messageOf(error));
  });
  for (const [i, line] of text.split(/\r?\n/u).entries()) {
    if (/^\s*(?:#|$)/u.test(line)) continue;
    const [, name, value = ''] = /^\s*(?:export\s+)?([A-Z][A-Z\d_]*)=(.*)$/u.exec(line) ?? [];
    if (name === undefined) throw invalid(`line ${i + 1} must have the form NAME=VALUE, as in RESTIC_PASSWORD=…`);
    if (!isRepositoryVariable(name))
      throw invalid(`line ${i + 1} sets neither RESTIC_PASSWORD nor a variable of restic's storage backends`);
    // A shell that reads the file for restic must get the same password.
    if (!/^(?:'[^']*'|"[^"\\$`]*"|[^\s#'"\\$`;&|<>()]*)(?:\s+#.*)?$/u.test(value.trimEnd()))
      throw invalid(`line ${i + 1}: put the value in single quotes`);
  }
  const variables = parseEnv(text) as Repository['variables'];
  if (!variables['RESTIC_PASSWORD']) throw invalid('it must set RESTIC_PASSWORD');
  return variables;
}
