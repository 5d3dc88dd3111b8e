/** The Kubernetes semantic version library (semver.org): `semver("1.2.3").isLessThan(…)`. */
import type { Environment } from '@marcbachmann/cel-js';

const number = '(0|[1-9]\\d*)';
const identifier = '(?:0|[1-9]\\d*|\\d*[A-Za-z-][0-9A-Za-z-]*)';
const grammar = new RegExp(
  `^${number}\\.${number}\\.${number}(?:-(${identifier}(?:\\.${identifier})*))?(?:\\+([0-9A-Za-z-]+(?:\\.[0-9A-Za-z-]+)*))?$`,
  'u',
);

export class Semver {
  readonly numbers: readonly [major: bigint, minor: bigint, patch: bigint];
  readonly preRelease: readonly string[];

  constructor(text: string) {
    const [, major, minor, patch, preRelease] = grammar.exec(text) ?? [];
    if (major === undefined || minor === undefined || patch === undefined)
      throw new Error(`Invalid semantic version: ${JSON.stringify(text)}`);
    this.numbers = [BigInt(major), BigInt(minor), BigInt(patch)];
    this.preRelease = preRelease?.split('.') ?? [];
  }

  compare(other: Semver): number {
    for (const [i, mine] of this.numbers.entries()) {
      const theirs = other.numbers[i] ?? 0n;
      if (mine !== theirs) return mine < theirs ? -1 : 1;
    }
    // A release sorts after its pre-releases.
    if (this.preRelease.length === 0 || other.preRelease.length === 0)
      return Math.sign(other.preRelease.length - this.preRelease.length);
    for (const [i, mine] of this.preRelease.entries()) {
      const theirs = other.preRelease[i];
      if (theirs === undefined) return 1;
      if (mine !== theirs) return compareIdentifiers(mine, theirs);
    }
    return this.preRelease.length < other.preRelease.length ? -1 : 0;
  }
}

function compareIdentifiers(a: string, b: string): number {
  const [isNumberA, isNumberB] = [/^\d+$/u.test(a), /^\d+$/u.test(b)];
  if (isNumberA && isNumberB) return BigInt(a) < BigInt(b) ? -1 : 1;
  if (isNumberA !== isNumberB) return isNumberA ? -1 : 1;
  return a < b ? -1 : 1;
}

/** Strips a leading `v` and leading zeros, and pads missing components with 0: `v1.02` becomes `1.2.0`. */
function normalized(text: string): string {
  const [, numbers = '', rest = ''] = /^v?([\d.]*)(.*)/su.exec(text) ?? [];
  const parts = numbers.split('.').map((part) => part.replace(/^0+(?=\d)/u, ''));
  // A version with a pre-release or build suffix is not padded.
  const missing = rest === '' ? Math.max(0, 3 - parts.length) : 0;
  return [...parts, ...Array.from({ length: missing }, () => '0')].join('.') + rest;
}

const parse = (text: string, normalize = false): Semver => new Semver(normalize ? normalized(text) : text);

function isSemver(text: string, normalize = false): boolean {
  return grammar.test(normalize ? normalized(text) : text);
}

export function registerSemverFunctions(environment: Environment): void {
  const type = 'kubernetes.Semver';
  environment
    .registerType(type, { ctor: Semver, fields: {} })
    .registerFunction(`semver(string): ${type}`, (text: string) => parse(text))
    .registerFunction(`semver(string, bool): ${type}`, parse)
    .registerFunction('isSemver(string): bool', (text: string) => isSemver(text))
    .registerFunction('isSemver(string, bool): bool', isSemver)
    .registerFunction(`${type}.isGreaterThan(${type}): bool`, (a: Semver, b: Semver) => a.compare(b) > 0)
    .registerFunction(`${type}.isLessThan(${type}): bool`, (a: Semver, b: Semver) => a.compare(b) < 0)
    .registerFunction(`${type}.compareTo(${type}): int`, (a: Semver, b: Semver) => BigInt(a.compare(b)))
    .registerOperator(`${type} == ${type}`, (a: Semver, b: Semver) => a.compare(b) === 0);
  for (const [i, part] of ['major', 'minor', 'patch'].entries())
    environment.registerFunction(`${type}.${part}(): int`, ({ numbers }: Semver) => numbers[i]);
}
