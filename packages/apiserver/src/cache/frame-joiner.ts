/** Concatenates frames for a single write. Consecutive watchers with identical frames share the resulting buffer. */
export class FrameJoiner {
  #frames: readonly Buffer[] = [];
  #joined: Buffer = Buffer.alloc(0);

  /** `size` is the total length of the frames. The result may be shared with other watchers and must not be modified. */
  join(frames: readonly Buffer[], size: number): Buffer {
    const last = this.#frames;
    if (frames.length !== last.length || frames.some((frame, i) => frame !== last[i])) {
      this.#joined = Buffer.concat(frames, size);
      this.#frames = frames;
    }
    return this.#joined;
  }
}
