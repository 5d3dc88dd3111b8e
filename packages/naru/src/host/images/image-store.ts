import type { Readable } from 'node:stream';

export interface NodeImage {
  /** Fully qualified. An image that has lost its names has the start of its ID here. */
  readonly name: string;
  /** The digest of its manifest or index. */
  readonly digest: string;
  /** As containerd prints it: `1.5 MiB`. */
  readonly size: string;
  readonly source: 'built-in' | 'loaded' | 'pulled' | 'untagged';
}

/** The images of one node. */
export interface ImageStore {
  readonly node: string;
  list(): Promise<readonly NodeImage[]>;
  /**
   * Imports a tar archive.
   * @param platform the only variant to import. By default, containerd also requires the 32-bit one if an index lists it
   * @returns the names of its images
   */
  load(archive: Readable, platform?: string): Promise<readonly string[]>;
  /** Exports an image as a tar archive. */
  save(name: string): AsyncIterable<Buffer>;
  /** Removes a name that `list` has returned, and the image's content with its last name. */
  remove(name: string): Promise<void>;
}
