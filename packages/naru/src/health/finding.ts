/** One line of `naru status`. Only a fault fails `--check`. */
export interface Finding {
  readonly level: 'fault' | 'warning' | 'note';
  readonly text: string;
}

const ofLevel =
  (level: Finding['level']) =>
  (...texts: readonly string[]): readonly Finding[] =>
    texts.map((text) => ({ level, text }));

export const faults = ofLevel('fault');
export const warnings = ofLevel('warning');
export const notes = ofLevel('note');
