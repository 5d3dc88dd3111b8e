export type Encoding = 'json' | 'protobuf';

/** One request of the corpus. It is sent to both servers, and references to earlier responses resolve separately for each. */
export interface CorpusRequest {
  /** Unique; rules about differences refer to it. */
  readonly name: string;
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE' | 'OPTIONS' | 'HEAD';
  /** `{{answer.field.field}}` stands for a field of an answer that was kept. */
  readonly path: string;
  /** Strings are sent as they are, after `{{…}}` has been replaced; a function makes the body out of kept answers. */
  readonly body?: unknown;
  /** The body's content type. Default: application/json. */
  readonly type?: string;
  /** With `protobuf`, a JSON body is sent as protobuf if its kind has a message, and the response is asked for in protobuf. */
  readonly encoding?: Encoding;
  readonly headers?: Readonly<Record<string, string>>;
  /** A token of tokens.csv. Default: the admin's. An empty string is anonymous. */
  readonly token?: string;
  /** The answer is kept by this name. */
  readonly keep?: string;
  /** A watch: it ends after so many events, or with the deletion of an object of this name. */
  readonly events?: number | { readonly deleted: string };
  /** The request is retried until this holds, for effects that a server applies asynchronously. */
  readonly until?: (answer: Answer) => boolean;
  /** The path to the only part of the response body that is compared. */
  readonly part?: readonly string[];
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Parsed JSON, the events of a watch, or text. */
  readonly body: unknown;
}

/** Loosely typed, because samples have any shape. */
export interface Json {
  readonly [field: string]: unknown;
}

/** The answers that one server's requests have kept. */
export class Memory {
  readonly #kept = new Map<string, unknown>();

  keep(name: string, body: unknown): void {
    this.#kept.set(name, body);
  }

  /** A copy of a kept answer's body. */
  object(name: string): Record<string, unknown> {
    return structuredClone((this.#kept.get(name) ?? {}) as Record<string, unknown>);
  }

  /** Replaces each `{{name.field.field}}` with that field of a kept response. */
  fill(text: string): string {
    return text.replaceAll(/\{\{([^}]+)\}\}/gu, (_, path: string) => {
      const [name = '', ...fields] = path.split('.');
      let value: unknown = this.#kept.get(name);
      for (const field of fields) value = (value as Record<string, unknown> | undefined)?.[field];
      return typeof value === 'string' ? value : JSON.stringify(value ?? null);
    });
  }
}

export type BodyMaker = (memory: Memory) => unknown;

/** The text of a request's body. */
export function bodyText(request: CorpusRequest, memory: Memory): string | undefined {
  const { body } = request;
  if (body === undefined) return undefined;
  const made = typeof body === 'function' ? (body as BodyMaker)(memory) : body;
  return memory.fill(typeof made === 'string' ? made : JSON.stringify(made));
}
