/** Content negotiation by the Accept header. */
import { attempt, BoundedMap, getOrInsert, newStatusError } from '@naru/api';
import { protobufType } from './object-body.ts';

/** A response format. `as` selects the object itself, or meta.k8s.io's Table or PartialObjectMetadata(List). */
export interface MediaType {
  readonly encoding: 'json' | 'yaml' | 'protobuf';
  readonly as: 'object' | 'table' | 'metadata';
  /** The version of meta.k8s.io for `as`, unless it is v1. */
  readonly metaVersion?: 'v1beta1';
  /** The client's next choice, if any, for kinds without protobuf or table support. Set only for those two formats. */
  readonly fallback?: MediaType | undefined;
}

const defaultMediaType: MediaType = { encoding: 'json', as: 'object' };
/** Size of the cache of parsed Accept headers. Clients send few distinct ones. */
const ACCEPT_CACHE_MAX = 256;

const transforms: Readonly<Record<string, MediaType['as']>> = {
  Table: 'table',
  PartialObjectMetadata: 'metadata',
  PartialObjectMetadataList: 'metadata',
};

/** Negotiates media types and caches the result per Accept header. */
export class Negotiator {
  readonly #cache = new BoundedMap<string, MediaType>(ACCEPT_CACHE_MAX);

  /** @throws StatusError NotAcceptable. */
  choose(accept: string | undefined): MediaType {
    if (accept === undefined || accept === '' || accept === '*/*' || accept === 'application/json')
      return defaultMediaType;
    return getOrInsert(this.#cache, accept, () => parseAccept(accept));
  }

  /**
   * Like `choose`, but falls back to JSON if any JSON variant is accepted, as discovery needs. @throws StatusError NotAcceptable.
   */
  chooseOrJson(accept: string | undefined): MediaType {
    try {
      return this.choose(accept);
    } catch (error) {
      if (!acceptClauses(accept ?? '').some(({ type }) => encodingOf(type) === 'json')) throw error;
      return defaultMediaType;
    }
  }

  /** The encoding of an error for a request that has not reached its handler. JSON if none is acceptable. */
  errorEncoding(accept: string | undefined): MediaType['encoding'] {
    return attempt(() => this.choose(accept).encoding) ?? 'json';
  }
}

interface AcceptClause {
  readonly type: string;
  readonly parameters: Readonly<Record<string, string>>;
  readonly quality: number;
}

/** Parses an Accept header into clauses, sorted by descending quality. */
export function acceptClauses(accept: string): AcceptClause[] {
  return accept
    .split(',')
    .map((clause) => {
      const [type = '', ...rest] = clause.split(';').map((each) => each.trim());
      const parameters = Object.fromEntries(
        rest.map((each) => {
          const equals = each.indexOf('=');
          return equals === -1 ? [each, ''] : [each.slice(0, equals), each.slice(equals + 1)];
        }),
      );
      const quality = Number(parameters['q'] ?? '1');
      return { type: type.toLowerCase(), parameters, quality: Number.isNaN(quality) ? 0 : quality };
    })
    .filter(({ type, quality }) => type !== '' && quality > 0)
    .toSorted((a, b) => b.quality - a.quality);
}

function parseAccept(accept: string): MediaType {
  const [first, ...others] = acceptClauses(accept)
    .map(mediaTypeOfClause)
    .filter((each) => each !== undefined);
  if (first === undefined) throw newNotAcceptable();
  if (first.encoding === 'protobuf')
    return { ...first, fallback: others.find(({ encoding }) => encoding !== 'protobuf') };
  if (first.as === 'table') return { ...first, fallback: others.find(({ as }) => as !== 'table') };
  return first;
}

/** The apiVersion of a Table or PartialObjectMetadata in this media type. */
export function metaApiVersionOf({ metaVersion }: Pick<MediaType, 'metaVersion'>): string {
  return `meta.k8s.io/${metaVersion ?? 'v1'}`;
}

/** Whether the client accepts only a Table. */
export function isTableOnly({ as, fallback }: MediaType): boolean {
  return as === 'table' && fallback === undefined;
}

/** The 406 for an Accept header without a supported media type. */
export function newNotAcceptable(): Error {
  return newStatusError(
    'NotAcceptable',
    `only the following media types are accepted: application/json, application/yaml, ${protobufType}`,
  );
}

function mediaTypeOfClause({ type, parameters }: AcceptClause): MediaType | undefined {
  const encoding = encodingOf(type);
  if (encoding === undefined) return undefined;
  const { as: wanted, g: group, v: version } = parameters;
  if (wanted === undefined) return { encoding, as: 'object' };
  const as = transforms[wanted];
  if (as === undefined || group !== 'meta.k8s.io' || (version !== 'v1' && version !== 'v1beta1')) return undefined;
  // Table has no protobuf message.
  if (as === 'table' && encoding === 'protobuf') return undefined;
  return version === 'v1' ? { encoding, as } : { encoding, as, metaVersion: version };
}

function encodingOf(type: string): MediaType['encoding'] | undefined {
  switch (type) {
    case '*/*':
    case 'application/*':
    case 'application/json':
      return 'json';
    case 'application/yaml':
      return 'yaml';
    case protobufType:
      return 'protobuf';
    default:
      return undefined;
  }
}
