/** `--encryption-provider-config`: an EncryptionConfiguration (apiserver.config.k8s.io/v1). */
import { builtInResources, equalJson, type GroupResource } from '@naru/api';
import { fieldError, parseConfiguration, type ValueOf } from '@naru/component/configuration';
import { resourcePrefix } from '../keys.ts';
import { encryptionConfigSchema, type provider } from './encryption-config-schema.ts';
import { aescbc, aesgcm, identity, isEncrypted, secretbox, type ValueTransformer } from './transformers.ts';

const FLAG = 'encryption-provider-config';
const invalid = (field: string, why: string): Error => fieldError(`--${FLAG}`, field, why);
const aesLengths = [16, 24, 32];
const makers = {
  aescbc: { make: aescbc, lengths: aesLengths },
  aesgcm: { make: aesgcm, lengths: aesLengths },
  secretbox: { make: secretbox, lengths: [32] },
} as const;

/** Both kinds of Event are stored as those of the core group. */
const EVENTS_GROUP = 'events.k8s.io';

/** Splits `RESOURCE.GROUP`. The core group is empty, with or without the dot. */
function parsePattern(pattern: string): GroupResource {
  const [resource = '', ...rest] = pattern.split('.');
  return { resource, group: rest.join('.') };
}

/** Whether the pattern `outer` matches everything that `inner` does. */
function covers(outer: GroupResource, inner: GroupResource): boolean {
  return (
    (outer.resource === '*' || outer.resource === inner.resource) &&
    (outer.group === '*' || outer.group === inner.group)
  );
}

/** The providers for a set of resources. The first encrypts, and all are tried for decryption. */
interface Rule {
  readonly patterns: readonly string[];
  readonly transformers: readonly ValueTransformer[];
}

/** For each `RESOURCE.GROUP` of a configuration, wildcards included: the IDs of its transformers. The first one writes. */
export type EncryptionKeys = readonly { readonly resource: string; readonly keys: readonly string[] }[];

/** Encrypts and decrypts stored values. A value's storage key determines its resource, and thus its providers. */
export class Encryption {
  readonly #rules: readonly Rule[];
  readonly #etcdPrefix: string;
  /** Transformers by resource prefix, which is the first one or two key segments below the etcd prefix. */
  readonly #byPrefix = new Map<string, readonly ValueTransformer[] | undefined>();

  constructor(rules: readonly Rule[], etcdPrefix: string) {
    this.#rules = rules;
    this.#etcdPrefix = etcdPrefix;
    for (const resource of builtInResources)
      if (resource.stored && resource.group !== EVENTS_GROUP)
        this.#byPrefix.set(resourcePrefix(resource, etcdPrefix), this.#transformersOf(resource));
  }

  /** Encrypts a value with its resource's first provider. Resources without a rule stay unencrypted. */
  seal(key: string, value: Buffer): Buffer {
    const [first] = this.#transformersAt(key) ?? [];
    return first === undefined ? value : Buffer.concat([first.prefix, first.seal(value, key)]);
  }

  /** Decrypts a stored value. @throws Error if no provider can decrypt it. */
  open(key: string, value: Buffer): Buffer {
    const transformers = this.#transformersAt(key);
    if (transformers === undefined) return value;
    let failure: unknown;
    for (const transformer of transformers) {
      const { prefix } = transformer;
      if (!value.subarray(0, prefix.length).equals(prefix)) continue;
      try {
        return transformer.open(value.subarray(prefix.length), key);
      } catch (error) {
        failure ??= error;
      }
    }
    throw failure instanceof Error ? failure : new Error('no matching prefix found');
  }

  /** Whether a stored value was written with a provider or key other than the current first one. */
  isStale(key: string, value: Buffer): boolean {
    const [first] = this.#transformersAt(key) ?? [];
    if (first === undefined) return false;
    const { prefix } = first;
    if (prefix.length === 0) return isEncrypted(value);
    return !value.subarray(0, prefix.length).equals(prefix);
  }

  keys(): EncryptionKeys {
    return this.#rules
      .flatMap(({ patterns }) => patterns.map(parsePattern))
      .map((each) => ({
        resource: `${each.resource}.${each.group}`,
        keys: this.#transformersOf(each)?.map(({ id }) => id) ?? [],
      }));
  }

  #transformersAt(key: string): readonly ValueTransformer[] | undefined {
    if (!key.startsWith(`${this.#etcdPrefix}/`)) return undefined;
    const first = key.indexOf('/', this.#etcdPrefix.length + 1);
    const second = key.indexOf('/', first + 1);
    const [short, long] = [key.slice(0, first + 1), second === -1 ? '' : key.slice(0, second + 1)];
    if (this.#byPrefix.has(long)) return this.#byPrefix.get(long);
    if (this.#byPrefix.has(short)) return this.#byPrefix.get(short);
    // A custom resource's key starts with its group, which contains a dot. Other keys, such as allocations, have no dot there.
    const group = short.slice(this.#etcdPrefix.length + 1, -1);
    if (!group.includes('.') || long === '') return undefined;
    const resource = long.slice(short.length, -1);
    const transformers = this.#transformersOf({ group, resource });
    this.#byPrefix.set(long, transformers);
    return transformers;
  }

  /** The providers of the first pattern that matches, from all rules that have it. Validation makes it the most specific one. */
  #transformersOf(resource: GroupResource): readonly ValueTransformer[] | undefined {
    const patternsOf = ({ patterns }: Rule): GroupResource[] => patterns.map(parsePattern);
    const pattern = this.#rules.flatMap(patternsOf).find((each) => covers(each, resource));
    if (pattern === undefined) return undefined;
    const rules = this.#rules.filter((rule) => patternsOf(rule).some((each) => equalJson(each, pattern)));
    return [...new Set([...rules.flatMap((rule) => rule.transformers), ...this.#fallbackTransformersOf(resource)])];
  }

  /**
   * Further providers with which a stored value may be encrypted: those of the first rule that matches if names with a trailing
   * dot are ignored, and Events count as events.k8s.io.
   */
  #fallbackTransformersOf({ group: own, resource }: GroupResource): readonly ValueTransformer[] {
    const group = own === '' && resource === 'events' ? EVENTS_GROUP : own;
    const names = new Set([group === '' ? resource : `${resource}.${group}`, `*.${group}`, '*.*']);
    return this.#rules.find(({ patterns }) => patterns.some((each) => names.has(each)))?.transformers ?? [identity];
  }
}

/** A stored value as a server with this configuration, or without one, reads it; undefined if it cannot. */
export function plaintextOf(encryption: Encryption | undefined, key: string, value: Buffer): Buffer | undefined {
  try {
    const plain = encryption?.open(key, value) ?? value;
    return isEncrypted(plain) ? undefined : plain;
  } catch {
    return undefined;
  }
}

/** @throws UsageError with the path of the invalid field. */
export function parseEncryptionConfig(text: string, etcdPrefix: string): Encryption {
  const { resources } = parseConfiguration(text, encryptionConfigSchema, {
    flag: FLAG,
    kind: 'EncryptionConfiguration',
    apiVersions: ['apiserver.config.k8s.io/v1'],
  });
  const rules = resources.map(({ resources: patterns, providers }, index): Rule => {
    const at = `resources[${index}]`;
    for (const [i, pattern] of patterns.entries()) {
      const wrong =
        resourceError(pattern) ?? overlapError(patterns, i) ?? maskError(resources.slice(0, index), pattern);
      if (wrong !== undefined)
        throw invalid(`${at}.resources[${i}]`, `Invalid value: ${JSON.stringify(pattern)}: ${wrong}`);
    }
    return { patterns, transformers: providers.flatMap((each, i) => transformersOf(each, `${at}.providers[${i}]`)) };
  });
  return new Encryption(rules, etcdPrefix);
}

/** Returns an error message if a resource pattern cannot match any resource. */
function resourceError(pattern: string): string | undefined {
  if (pattern === '*')
    return "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources";
  const { resource, group } = parsePattern(pattern);
  if (group === EVENTS_GROUP) return `objects of ${EVENTS_GROUP} are stored as core Events; use "events" instead`;
  if (group === 'extensions') return "'extensions' group has been removed and cannot be used for encryption";
  if (resource === '*')
    return pattern === pattern.toLowerCase() ? undefined : 'group name should not contain capital letters';
  if (group === '*') return 'encrypting the same resource across groups is not supported';
  const ofGroup = builtInResources.filter((each) => each.stored && each.group === group.toLowerCase());
  // An unknown group may belong to a CRD that is created later.
  if (ofGroup.length === 0 && pattern === pattern.toLowerCase()) return undefined;
  if (ofGroup.some((each) => each.resource === resource)) return undefined;
  const [lower, singular] = [resource.toLowerCase(), resource.toLowerCase().replace(/s$/u, '')];
  const meant = ofGroup.find((each) => each.resource === lower || each.kind.toLowerCase() === singular);
  if (meant !== undefined)
    return `unknown resource; did you mean ${JSON.stringify(meant.resource + pattern.slice(resource.length).toLowerCase())}?`;
  return pattern === pattern.toLowerCase() ? 'unknown resource' : 'resource name should not contain capital letters';
}

/** An entry of a list must not repeat or overlap an earlier one. */
function overlapError(patterns: readonly string[], index: number): string | undefined {
  const own = parsePattern(patterns[index] ?? '');
  const other = patterns
    .slice(0, index)
    .find((each) => covers(parsePattern(each), own) || covers(own, parsePattern(each)));
  return other === undefined
    ? undefined
    : `overlaps ${JSON.stringify(other)} in the same list; remove the narrower of the two`;
}

/** A wildcard in an earlier rule would decide instead, and might leave the resource unencrypted. */
function maskError(earlier: readonly { readonly resources: readonly string[] }[], pattern: string): string | undefined {
  for (const [i, { resources }] of earlier.entries()) {
    const mask = resources.find((each) => each.startsWith('*.') && covers(parsePattern(each), parsePattern(pattern)));
    if (mask === undefined) continue;
    const repair =
      mask === pattern
        ? `Remove it here, and append this rule's providers to those of resources[${i}]`
        : `Move it to a rule before resources[${i}], and append the providers of resources[${i}] to that rule, because they wrote its stored objects`;
    return `resource ${JSON.stringify(pattern)} is masked by earlier rule ${JSON.stringify(mask)}. ${repair}`;
  }
  return undefined;
}

function transformersOf(given: ValueOf<typeof provider>, at: string): ValueTransformer[] {
  const [name, ...others] = Object.keys(given) as (keyof typeof given)[];
  if (name === undefined || others.length > 0) throw invalid(at, 'must name exactly one provider');
  if (name === 'identity') return [identity];
  if (name === 'kms') throw invalid(at, 'provider kms is not supported');
  const { make, lengths } = makers[name];
  return (given[name]?.keys ?? []).map(({ name: keyName, secret }, i) => {
    const key = `${at}.${name}.keys[${i}]`;
    if (keyName.includes(':')) throw invalid(`${key}.name`, 'Invalid value: must not contain ":"');
    const bytes = Buffer.from(secret, 'base64');
    if (bytes.toString('base64') !== secret.replaceAll(/[\r\n]/gu, ''))
      throw invalid(`${key}.secret`, 'Invalid value: secrets must be base64 encoded');
    if (!(lengths as readonly number[]).includes(bytes.length))
      throw invalid(
        `${key}.secret`,
        `secret is not of the expected length, got ${bytes.length}, expected one of ${JSON.stringify(lengths)}`,
      );
    return make(keyName, bytes);
  });
}
