/**
 * Records which credentials pulled each image, so that a pod cannot use a private image merely because it is on the node
 * (KEP-2535). An image without a record was not pulled by the kubelet, and every pod may use it. Every pod may also use a pulled
 * image by a name under which it was imported.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fullImageName, isJsonObject, repositoryOf } from '@naru/api';
import { writeDurablySync } from '@naru/component';
import { importedNames } from '@naru/node';
import type { PullCredential } from '../plan/registry-credentials.ts';
import type { ImageService, ImageStore } from '../runtime-service.ts';

/** The credentials kept per image. A pod whose credential was dropped pulls again. */
const GRANTS_MAX = 100;

/** A successful pull from a repository. It was anonymous if there is no `hash`. */
interface Grant {
  readonly repository: string;
  readonly secretUid?: string;
  readonly hash?: string;
  /** Whether the runtime stored the name `REPOSITORY@DIGEST`, which tells the pull from an import. */
  readonly hasDigest?: boolean;
}

/** A pull in progress, or one that the kubelet did not live to record. */
interface Intent {
  readonly name: string;
  /** The image that had this name before. */
  readonly previousId?: string | undefined;
}

export type RecordedImages = ImageService & Pick<ImageStore, 'listImages'>;

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

function grantOf(name: string, credential?: PullCredential): Grant {
  const repository = repositoryOf(name);
  if (credential === undefined) return { repository };
  return { repository, secretUid: credential.secretUid, hash: sha256(JSON.stringify(credential.auth)) };
}

/** Undefined if the file does not exist, and null if it is damaged. */
function readJson(path: string): unknown {
  if (!existsSync(path)) return undefined;
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return null;
  }
}

const writeJson = (path: string, value: unknown): void =>
  writeDurablySync(path, JSON.stringify(value), { mode: 0o600 });

const pulledDirOf = (rootDir: string): string => join(rootDir, 'image-pulls', 'pulled');

/** Whether the image was absent until the kubelet with this root directory pulled it. */
export const wasPulled = (rootDir: string, id: string): boolean => existsSync(join(pulledDirOf(rootDir), sha256(id)));

export class ImagePullRecords {
  readonly #images: RecordedImages;
  readonly #pulledDir: string;
  readonly #intentPath: string;

  constructor(images: RecordedImages, rootDir: string) {
    this.#images = images;
    this.#pulledDir = pulledDirOf(rootDir);
    this.#intentPath = join(rootDir, 'image-pulls', 'pulling');
  }

  /** Whether a pod may use a present image without a pull. `credentials` is called only for a private image. */
  async allows(
    { name, id }: { readonly name: string; readonly id: string },
    credentials: () => Promise<readonly PullCredential[]>,
  ): Promise<boolean> {
    const recorded = this.#grantsOf(id);
    if (recorded === undefined) return (await this.#unrecordedId()) !== id;
    const grants = recorded.filter(({ repository }) => repositoryOf(repository) === repositoryOf(name));
    if (grants.some(({ hash }) => hash === undefined)) return true;
    if (await this.#wasImported({ name, id }, recorded)) return true;
    // The same Secret counts even after its credentials were rotated, as upstream.
    return (await credentials())
      .map((each) => grantOf(name, each))
      .some((own) => grants.some(({ hash, secretUid }) => hash === own.hash || secretUid === own.secretUid));
  }

  /** Runs and records a pull, which returns the credential that it used. Calls must not overlap. */
  async record(name: string, pull: () => Promise<PullCredential | undefined>): Promise<void> {
    await this.#settleIntent();
    const present = new Set((await this.#images.listImages()).map(({ id }) => id));
    this.#removeAllBut(present);
    writeJson(this.#intentPath, { name, previousId: (await this.#images.imageStatus(name))?.id } satisfies Intent);
    const credential = await pull().catch(async (error: unknown) => {
      await this.#settleIntent();
      throw error;
    });
    const id = (await this.#images.imageStatus(name))?.id;
    // An image that was loaded stays usable by all pods, even if a registry has it too.
    if (id !== undefined && (!present.has(id) || this.#grantsOf(id) !== undefined)) {
      const hasDigest = (await this.#namesOf(id)).some((each) => each.startsWith(`${repositoryOf(name)}@`));
      this.#add(id, { ...grantOf(name, credential), hasDigest });
    }
    rmSync(this.#intentPath);
  }

  async #wasImported(
    { name, id }: { readonly name: string; readonly id: string },
    recorded: readonly Grant[],
  ): Promise<boolean> {
    // After a pull that is unfinished or unrecorded, the lack of a digest proves nothing.
    const isUnknown = recorded.length === 0 || (await this.#unrecordedId()) === id;
    const pulled = isUnknown
      ? [name]
      : recorded.filter((each) => each.hasDigest !== true).map((each) => each.repository);
    return importedNames(await this.#namesOf(id), pulled.map(repositoryOf)).includes(fullImageName(name));
  }

  async #namesOf(id: string): Promise<readonly string[]> {
    const images = await this.#images.listImages();
    return images.flatMap((image) => (image.id === id ? image.names.map(fullImageName) : []));
  }

  /** Ends an unfinished pull. If the runtime stored the image all the same, every pod must prove its access to it. */
  async #settleIntent(): Promise<void> {
    const id = await this.#unrecordedId();
    if (id !== undefined && this.#grantsOf(id) === undefined) writeJson(this.#pathOf(id), []);
    rmSync(this.#intentPath, { force: true });
  }

  #add(id: string, grant: Grant): void {
    const grants = this.#grantsOf(id) ?? [];
    if (grants.some((each) => JSON.stringify(each) === JSON.stringify(grant))) return;
    writeJson(this.#pathOf(id), [...grants, grant].slice(-GRANTS_MAX));
  }

  /** The image that the unfinished pull has stored, if any. */
  async #unrecordedId(): Promise<string | undefined> {
    const intent = readJson(this.#intentPath) as Intent | null | undefined;
    if (typeof intent?.name !== 'string') return undefined;
    const id = (await this.#images.imageStatus(intent.name))?.id;
    return id === intent.previousId ? undefined : id;
  }

  /** Undefined if the kubelet did not pull the image. A damaged record grants nothing. */
  #grantsOf(id: string): readonly Grant[] | undefined {
    const found = readJson(this.#pathOf(id));
    if (found === undefined) return undefined;
    return Array.isArray(found) && found.every(isJsonObject) ? (found as unknown as Grant[]) : [];
  }

  #pathOf(id: string): string {
    return join(this.#pulledDir, sha256(id));
  }

  #removeAllBut(ids: ReadonlySet<string>): void {
    if (!existsSync(this.#pulledDir)) return;
    const kept = new Set([...ids].map(sha256));
    for (const file of readdirSync(this.#pulledDir)) if (!kept.has(file)) rmSync(join(this.#pulledDir, file));
  }
}
