/** The set of linearized operations. Operations are linearized roughly in index order, so `key` can be both short and exact. */
export class BitSet {
  readonly #words: Uint32Array;

  constructor(length: number) {
    this.#words = new Uint32Array((length + 31) >>> 5);
  }

  flip(index: number): void {
    this.#words[index >>> 5] = (this.#words[index >>> 5] ?? 0) ^ (1 << (index & 31));
  }

  /** A unique encoding of the set: the number of leading all-ones words, then the index and value of each other nonzero word. */
  key(): string {
    const words = this.#words;
    let first = 0;
    while (first < words.length && words[first] === 0xffffffff) first++;
    let text = `${first}`;
    for (let i = first; i < words.length; i++) if (words[i] !== 0) text += `;${i}.${(words[i] ?? 0).toString(36)}`;
    return text;
  }
}
