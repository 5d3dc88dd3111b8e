/**
 * The data that a machine needs to join the control plane: the cluster's keys and options. They travel in a Secret, encrypted with a
 * key that only the printed command contains, and expire with the token.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { UsageError } from '@naru/component';
import { damagedCredentials, RefusedError } from '../../base/errors.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { readPem } from '../../pki/pem-files.ts';
import { keyFiles } from '../../spec/data-dir-layout.ts';
import {
  isForControlPlane,
  mergeExtraConfig,
  parseConfigurationSetting,
  settingName,
} from '../../spec/extra-config.ts';
import { inheritedOptions } from '../../spec/option-rows.ts';
import type { ClusterOptions } from '../../spec/options.ts';

/** Where a joined machine keeps the TLS files of an external etcd, relative to `pki`. */
export const etcdFiles = {
  ca: 'etcd/external-ca.crt',
  cert: 'etcd/external-client.crt',
  key: 'etcd/external-client.key',
} as const;

export interface Invitation {
  /** File contents by path, relative to `pki`. */
  readonly files: Readonly<Record<string, string>>;
  readonly options: Pick<ClusterOptions, 'portBase'> & Partial<ClusterOptions>;
  readonly etcdServers?: readonly string[] | undefined;
  /** The SHA-256 of the file that each `--extra-config` value names, by that value. */
  readonly configFiles: Readonly<Record<string, string>>;
}

/** The SHA-256 of the configuration file that an `--extra-config` value names by an absolute path. */
async function digestOf(value: string): Promise<string | undefined> {
  const path = parseConfigurationSetting(value)?.path ?? '';
  if (!isAbsolute(path)) return undefined;
  const content = await readFile(path).catch(() => undefined);
  return content && createHash('sha256').update(content).digest('hex');
}

/** @throws RefusedError if a key is missing */
export async function collectInvitation({ pki, options, nodes }: ControlPlane): Promise<Invitation> {
  const { portBase, etcd } = options;
  const sources = [
    ...keyFiles.map((name) => [name, join(pki, name)] as const),
    ...(['ca', 'cert', 'key'] as const).map((kind) => [etcdFiles[kind], etcd?.[kind]] as const),
  ];
  const files: Record<string, string> = {};
  for (const [name, path] of sources) {
    if (path === undefined) continue;
    const text = await readPem(path);
    if (text === undefined) throw damagedCredentials(path);
    files[name] = text;
  }
  const extraConfig = options.extraConfig?.filter(isForControlPlane);
  // Not the directory, which may not exist on another machine, nor the repository, which gets all machines' volumes from this one.
  const backups = options.backups && {
    ...options.backups,
    dir: undefined,
    repository: undefined,
    credentials: undefined,
  };
  const configFiles: Record<string, string> = {};
  for (const value of extraConfig ?? []) {
    const digest = await digestOf(value);
    if (digest !== undefined) configFiles[value] = digest;
  }
  return {
    files,
    options: {
      ...inheritedOptions(options),
      portBase,
      backups,
      egress: nodes.hasEgress,
      extraConfig,
    },
    etcdServers: etcd?.servers,
    configFiles,
  };
}

/**
 * The `--extra-config` values of a joining machine: the cluster's, unless `own` sets the same flag.
 * @throws RefusedError if a file that one of the cluster's values names, such as the encryption configuration, differs on this host
 */
export async function inheritExtraConfig(
  { options, configFiles }: Invitation,
  own: readonly string[] = [],
): Promise<readonly string[]> {
  const merged = mergeExtraConfig(options.extraConfig, own) ?? [];
  for (const value of merged.filter((each) => !own.includes(each))) {
    if (Object.hasOwn(configFiles, value) && (await digestOf(value)) !== configFiles[value])
      throw new RefusedError(
        `the cluster runs with --extra-config ${value}, but on this host that file is missing or differs; ` +
          `copy it here, or pass --extra-config ${settingName(value)}=PATH`,
      );
  }
  return merged;
}

const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

export const newCertificateKey = (): string => randomBytes(KEY_BYTES).toString('hex');
export const isCertificateKey = (text: string): boolean => /^[\da-f]{64}$/u.test(text);

/** The nonce, the ciphertext and the authentication tag. */
export function seal(invitation: Invitation, certificateKey: string): Buffer {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, Buffer.from(certificateKey, 'hex'), nonce);
  return Buffer.concat([nonce, cipher.update(JSON.stringify(invitation)), cipher.final(), cipher.getAuthTag()]);
}

/** @throws UsageError if the key is wrong or the data was altered */
export function unseal(sealed: Buffer, certificateKey: string): Invitation {
  try {
    const key = Buffer.from(certificateKey, 'hex');
    const cipher = createDecipheriv(CIPHER, key, sealed.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES });
    cipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    const text = Buffer.concat([cipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
    return JSON.parse(text.toString()) as Invitation;
  } catch (cause) {
    throw new UsageError('--certificate-key does not belong to this token', { cause });
  }
}

/** The Secret, Role and RoleBinding of a control-plane token all have this name. */
export const invitationName = (tokenId: string): string => `naru-control-plane-${tokenId}`;
export const INVITATION_FIELD = 'invitation';
