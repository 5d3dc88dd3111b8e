/** The ranges of `semver_compare`, such as `>=1.2.0 <2.0.0 || 3.1.x`. */
import { Semver } from '@naru/cel';

/** The results of a comparison that each operator accepts. */
const operators = new Map(
  Object.entries({
    '': [0],
    '=': [0],
    '==': [0],
    '!': [-1, 1],
    '!=': [-1, 1],
    '<': [-1],
    '<=': [-1, 0],
    '>': [1],
    '>=': [0, 1],
  }),
);

/** As in Chainsaw, an invalid version counts as 0.0.0. */
function versionOf(text: string): Semver {
  try {
    return new Semver(text);
  } catch {
    return new Semver('0.0.0');
  }
}

/** All versions that a wildcard covers are equal to it. */
function compare(version: Semver, bound: string): number {
  const [, major, minor] = /^(\d+)\.(?:(\d+)\.|x\.)?x$/u.exec(bound) ?? [];
  if (major === undefined) return version.compare(new Semver(bound));
  if (version.compare(new Semver(`${major}.${minor ?? 0}.0`)) < 0) return -1;
  const end = minor === undefined ? `${Number(major) + 1}.0.0` : `${major}.${Number(minor) + 1}.0`;
  return version.compare(new Semver(end)) < 0 ? 0 : 1;
}

/** @throws Error if the range is invalid */
export function isInRange(version: string, range: string): boolean {
  const holds = (comparison: string): boolean => {
    const [operator = ''] = /^[<>=!]*/u.exec(comparison) ?? [];
    const accepted = operators.get(operator);
    if (accepted === undefined) throw new Error(`invalid operator ${operator} in the range "${range}"`);
    return accepted.includes(compare(versionOf(version), comparison.slice(operator.length).trim()));
  };
  return range.split('||').some((each) =>
    each
      .trim()
      .split(/(?<=\w) +/u)
      .every(holds),
  );
}
