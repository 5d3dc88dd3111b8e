/** One item of `naru status`, of the dashboard and of the notifications. Only a fault fails `--check`. */
export interface Finding {
  readonly level: 'fault' | 'warning' | 'note';
  readonly text: string;
  /** Stays the same while the problem lasts. Default: see `identityOf`. */
  readonly id?: string;
  /** The findings that this one sums up or explains. Notifications have those instead. */
  readonly parts?: readonly Finding[];
  /** Set if the problem keeps other checks from running, so that the absence of their findings means nothing. */
  readonly hidesOthers?: true;
}

const ofLevel =
  (level: Finding['level']) =>
  (...texts: readonly string[]): readonly Finding[] =>
    texts.map((text) => ({ level, text }));

export const faults = ofLevel('fault');
export const warnings = ofLevel('warning');
export const notes = ofLevel('note');

/** The first line of a finding, without the prefix of a warning. */
export const headlineOf = ({ text }: Finding): string => text.replace(/^warning: /u, '').split('\n', 1)[0] ?? '';

/** By default, the headline up to its first colon, without amounts such as `3m` or `91%`. Digits in a name count. */
export function identityOf(finding: Finding): string {
  const [subject = ''] = headlineOf(finding).split(': ', 1);
  return finding.id ?? subject.replaceAll(/(?<![\w./:-])\d[\w.]*/gu, '#');
}

/** The most items of one kind that are shown. */
export const SHOWN_MAX = 10;

/** Keeps the first findings, with faults first, and sums up the others in one line. @param kind a plural noun */
export function abridge(findings: readonly Finding[], kind: string): readonly Finding[] {
  const sorted = ['fault', 'warning', 'note'].flatMap((level) => findings.filter((each) => each.level === level));
  const parts = sorted.splice(SHOWN_MAX);
  const [first] = parts;
  return first === undefined
    ? sorted
    : [...sorted, { level: first.level, text: `and ${parts.length} more ${kind}`, parts }];
}
