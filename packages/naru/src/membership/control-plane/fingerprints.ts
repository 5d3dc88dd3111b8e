/** Fingerprints of the settings that must be the same on all control-plane machines. */
import { createHmac } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { readText } from '@naru/component';
import type { EncryptionKeys } from '@naru/embedded/stored-data';
import { apiserverFlag } from '../../machine/control-plane-processes.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import type { MachineReport } from '../../spec/agreement.ts';
import { keyFiles } from '../../spec/data-dir-layout.ts';
import { ENCRYPTION_FLAG, mustAgree, parseConfigurationSetting, settingName } from '../../spec/extra-config.ts';
import { sharedRows } from '../../spec/option-rows.ts';

/**
 * A file is hashed by content, not by path. The fingerprints are keyed with the CA's key, which prevents offline guessing of a
 * value, such as a token.
 */
export async function fingerprintSettings({ options, pki }: ControlPlane): Promise<MachineReport['settings']> {
  const read = async (path: string): Promise<string> =>
    (await readFile(resolve(options.dataDir, path), 'utf8').catch(() => '')).trim();
  const values: (readonly [name: string, value: string])[] = [];
  for (const { flag, value } of sharedRows(options))
    if (value !== false) values.push([`--${flag}`, String(value).split(',').toSorted().join()]);
  for (const setting of options.extraConfig?.filter(mustAgree) ?? []) {
    const path = parseConfigurationSetting(setting)?.path;
    values.push([`--extra-config ${settingName(setting)}`, path === undefined ? setting : await read(path)]);
  }
  for (const name of keyFiles.filter((each) => each.endsWith('.key')))
    values.push([`pki/${name}`, await read(join(pki, name))]);
  const key = await read(join(pki, 'ca.key'));
  return Array.from(
    Map.groupBy(values, ([name]) => name),
    ([name, all]) => ({ name, fingerprint: createHmac('sha256', key).update(JSON.stringify(all)).digest('base64url') }),
  );
}

/** The keys with which an API server would start now; undefined if it would reject its file. */
export async function readEncryptionKeys(controlPlane: ControlPlane): Promise<EncryptionKeys | undefined> {
  const path = apiserverFlag(controlPlane, ENCRYPTION_FLAG);
  if (path === undefined) return [];
  const { encryptionKeysOf } = await import('@naru/embedded/stored-data');
  return await readText(resolve(controlPlane.options.dataDir, path))
    .then(encryptionKeysOf)
    .catch(() => undefined);
}
