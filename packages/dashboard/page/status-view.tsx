/** The findings of `naru status`. Their texts are not translated. */
import type { JSX } from 'preact';
import type { FindingView } from '../src/protocol.ts';
import type { Cluster } from './cluster.ts';
import { usePage } from './context.ts';
import { StateBadge, type State } from './state-badge.tsx';

const states = { fault: 'failing', warning: 'notReady' } as const satisfies Record<string, State>;

const ofLevel = ({ controlPlane }: Cluster, level: FindingView['level']): readonly FindingView[] =>
  controlPlane.findings?.filter((each) => each.level === level) ?? [];

/** The number of faults and warnings, for the navigation. */
export function ProblemCount({ cluster }: { readonly cluster: Cluster }): JSX.Element | undefined {
  const faults = ofLevel(cluster, 'fault').length;
  const count = faults + ofLevel(cluster, 'warning').length;
  return count === 0 ? undefined : <StateBadge state={states[faults > 0 ? 'fault' : 'warning']} text={String(count)} />;
}

export function StatusView({ cluster }: { readonly cluster: Cluster }): JSX.Element {
  const { t } = usePage();
  const problems = (['fault', 'warning'] as const).flatMap((level) =>
    ofLevel(cluster, level).map(({ text }) => (
      <li key={text}>
        <StateBadge state={states[level]} text={t.findingLevels[level]} />
        <pre lang="en">{text.replace(/^warning: /u, '')}</pre>
      </li>
    )),
  );
  const notes = ofLevel(cluster, 'note').map(({ text }) => text);
  return (
    <section class="card findings">
      <header>
        <h2>{t.views.status}</h2>
        <p class="hint">{t.statusHint}</p>
      </header>
      {problems.length > 0 && <ul>{problems}</ul>}
      {problems.length === 0 && <p>{cluster.controlPlane.findings === undefined ? t.checking : t.noProblems}</p>}
      <pre lang="en">{notes.join('\n')}</pre>
    </section>
  );
}
