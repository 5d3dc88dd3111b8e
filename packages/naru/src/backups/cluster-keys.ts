/** The keys that identify a cluster. naru reissues all other certificates and kubeconfigs from them. */
import { createHash, createPrivateKey, createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { succeeds } from '@naru/api';
import { isKeyPair } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { readPem, writePrivate, writePublic } from '../pki/pem-files.ts';
import { authorities, keyFiles } from '../spec/data-dir-layout.ts';
import { unusedSuffix } from '../store/restore-members.ts';

/** PEM text, by path relative to the certificate directory. */
export type ClusterKeys = ReadonlyMap<string, string>;

/** Reads the key files that exist. */
export async function readKeys(pki: string): Promise<ClusterKeys> {
  const keys = new Map<string, string>();
  for (const name of keyFiles) {
    const text = await readPem(join(pki, name));
    if (text !== undefined) keys.set(name, text);
  }
  return keys;
}

/** Names the first key with which a cluster could not start. A data directory or backup may lack a whole secondary CA. */
export function unusableKey(keys: ClusterKeys): string | undefined {
  for (const name of authorities) {
    const [cert, key] = [keys.get(`${name}.crt`), keys.get(`${name}.key`)];
    if ((name === 'ca' || (cert ?? key) !== undefined) && !isKeyPair({ cert: cert ?? '', key: key ?? '' }))
      return `${name}.crt or its key`;
  }
  return succeeds(() => createPrivateKey(keys.get('sa.key') ?? '')) ? undefined : 'sa.key';
}

/** The public key of a certificate or key, which a renewal does not change; undefined if the file is missing or damaged. */
function identityOf(pem = ''): string | undefined {
  return succeeds(() => createPublicKey(pem))
    ? createPublicKey(pem).export({ type: 'spki', format: 'pem' }).toString()
    : undefined;
}

/** Tells the backups of clusters that share a repository apart. */
export const clusterIdOf = (keys: ClusterKeys): string =>
  createHash('sha256')
    .update(identityOf(keys.get('ca.crt')) ?? '')
    .digest('hex')
    .slice(0, 8);

/** The names of the intact files in `present` that hold another key than in `saved`. */
export function differingKeys(present: ClusterKeys, saved: ClusterKeys): readonly string[] {
  return [...saved.keys()].filter((name) => {
    const identity = identityOf(present.get(name));
    return identity !== undefined && identity !== identityOf(saved.get(name));
  });
}

export function otherClusterError(pki: string, names: readonly string[], remedy: string): RefusedError {
  return new RefusedError(
    `the backup belongs to another cluster: its keys differ from those in ${pki} (${names.join(', ')}). No data was changed.\n${remedy}`,
  );
}

/** Writes each key that is missing, damaged or different. A different one is kept as NAME.before-restore, or with a number. */
export async function installKeys(pki: string, saved: ClusterKeys): Promise<void> {
  const present = await readKeys(pki);
  const suffix = unusedSuffix(keyFiles.map((name) => join(pki, name)));
  for (const [name, text] of saved) {
    const file = join(pki, name);
    const identity = identityOf(present.get(name));
    if (existsSync(file) && identity === identityOf(text)) continue;
    if (identity !== undefined) await writePrivate(`${file}.${suffix}`, present.get(name) ?? '');
    await (name.endsWith('.key') ? writePrivate : writePublic)(file, text);
  }
}
