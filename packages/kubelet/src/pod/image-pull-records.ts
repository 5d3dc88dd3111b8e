/**
 * Records which credentials pulled each image, so that a pod cannot use a private image merely because it is on the node
 * (KEP-2535). An image without a record was not pulled by the kubelet, and every pod may use it. Every pod may also use a pulled
 * image by a name under which it was imported.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fullImageName, isJsonObject, repositoryOf } from '@naru/api';
import { concurrencyLimit, writeDurablySync } from '@naru/component';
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
  /** Has a file `pulling…` for each intent. */
  readonly #dir: string;
  /** The intent files of the pulls in progress. */
  readonly #active = new Set<string>();
  /** Pulls may overlap, but their bookkeeping must not: one would delete the record of an image that another has just stored. */
  readonly #exclusively = concurrencyLimit(1);
  #pulls = 0;

  constructor(images: RecordedImages, rootDir: string) {
    this.#images = images;
    this.#pulledDir = pulledDirOf(rootDir);
    this.#dir = join(rootDir, 'image-pulls');
  }

  /** Whether a pod may use a present image without a pull. `credentials` is called only for a private image. */
  async allows(
    { name, id }: { readonly name: string; readonly id: string },
    credentials: () => Promise<readonly PullCredential[]>,
  ): Promise<boolean> {
    const recorded = this.#grantsOf(id);
    if (recorded === undefined) return !(await this.#isUnrecorded(id)) && this.#grantsOf(id) === undefined;
    const grants = recorded.filter(({ repository }) => repositoryOf(repository) === repositoryOf(name));
    if (grants.some(({ hash }) => hash === undefined)) return true;
    if (await this.#wasImported({ name, id }, recorded)) return true;
    // The same Secret counts even after its credentials were rotated, as upstream.
    return (await credentials())
      .map((each) => grantOf(name, each))
      .some((own) => grants.some(({ hash, secretUid }) => hash === own.hash || secretUid === own.secretUid));
  }

  /** Runs and records a pull, which returns the credential that it used. */
  async record(name: string, pull: () => Promise<PullCredential | undefined>): Promise<void> {
    const intent = join(this.#dir, `pulling-${++this.#pulls}`);
    const present = await this.#exclusively(async () => await this.#begin(name, intent));
    try {
      const grant = grantOf(name, await pull());
      await this.#exclusively(async () => await this.#finish(name, grant, present));
      rmSync(intent);
    } catch (error) {
      await this.#exclusively(async () => await this.#settleIntent(intent));
      throw error;
    } finally {
      this.#active.delete(intent);
    }
  }

  /** @returns the IDs of the images that are present before the pull */
  async #begin(name: string, intent: string): Promise<ReadonlySet<string>> {
    for (const each of this.#intentPaths()) if (!this.#active.has(each)) await this.#settleIntent(each);
    const present = new Set((await this.#images.listImages()).map(({ id }) => id));
    this.#removeAllBut(present);
    writeJson(intent, { name, previousId: (await this.#images.imageStatus(name))?.id } satisfies Intent);
    this.#active.add(intent);
    return present;
  }

  async #finish(name: string, grant: Grant, present: ReadonlySet<string>): Promise<void> {
    const id = (await this.#images.imageStatus(name))?.id;
    // An image that was loaded stays usable by all pods, even if a registry has it too.
    if (id === undefined || (present.has(id) && this.#grantsOf(id) === undefined)) return;
    const hasDigest = (await this.#namesOf(id)).some((each) => each.startsWith(`${repositoryOf(name)}@`));
    this.#add(id, { ...grant, hasDigest });
  }

  async #wasImported(
    { name, id }: { readonly name: string; readonly id: string },
    recorded: readonly Grant[],
  ): Promise<boolean> {
    // After a pull that is unfinished or unrecorded, the lack of a digest proves nothing.
    const isUnknown = recorded.length === 0 || (await this.#isUnrecorded(id));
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
  async #settleIntent(path: string): Promise<void> {
    const id = await this.#unrecordedId(path);
    if (id !== undefined && this.#grantsOf(id) === undefined) writeJson(this.#pathOf(id), []);
    rmSync(path, { force: true });
  }

  #add(id: string, grant: Grant): void {
    const grants = this.#grantsOf(id) ?? [];
    if (grants.some((each) => JSON.stringify(each) === JSON.stringify(grant))) return;
    writeJson(this.#pathOf(id), [...grants, grant].slice(-GRANTS_MAX));
  }

  #intentPaths(): readonly string[] {
    const names = existsSync(this.#dir) ? readdirSync(this.#dir) : [];
    return names.filter((name) => name.startsWith('pulling')).map((name) => join(this.#dir, name));
  }

  async #isUnrecorded(id: string): Promise<boolean> {
    return (await Promise.all(this.#intentPaths().map(async (path) => await this.#unrecordedId(path)))).includes(id);
  }

  /** The image that an unfinished pull has stored, if any. */
  async #unrecordedId(intentPath: string): Promise<string | undefined> {
    const intent = readJson(intentPath) as Intent | null | undefined;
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
