/** The side panel: an object's YAML, events and logs, or the actions on a process. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ControlPlaneView, LogTail, ObjectDetails, PodSummary, ProcessAction } from '../src/protocol.ts';
import { ActionButton, Command, deletePodAction, processAction } from './actions.tsx';
import { useFetched, type Cluster } from './cluster.ts';
import { usePage, type Selection } from './context.ts';
import { formatClock } from './format.ts';
import { StateBadge } from './state-badge.tsx';

const LOG_REFRESH_MS = 2_000;

/** Takes the focus while it is open, and returns it afterwards. Escape closes it. */
function Panel({ title, children }: { readonly title: string; readonly children: ComponentChildren }): JSX.Element {
  const { t, select } = usePage();
  const panel = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const opener = document.activeElement;
    const onKey = ({ key }: KeyboardEvent): void => {
      if (key === 'Escape') select(undefined);
    };
    panel.current?.focus();
    addEventListener('keydown', onKey);
    return () => {
      removeEventListener('keydown', onKey);
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, [select]);
  return (
    <div class="panel" role="dialog" aria-label={title} tabIndex={-1} ref={panel}>
      <header>
        <h2>{title}</h2>
        <button type="button" onClick={() => select(undefined)}>
          {t.close}
        </button>
      </header>
      {children}
    </div>
  );
}

function ProcessPanel({ name, view }: { readonly name: string; readonly view: ControlPlaneView }): JSX.Element {
  const { t } = usePage();
  const process = view.processes.find((each) => each.name === name);
  const commands = Object.entries(process?.commands ?? {}) as [ProcessAction, string][];
  return (
    <Panel title={name}>
      <p>
        {process === undefined ? (
          t.unmanaged
        ) : (
          <StateBadge state={process.state} text={t.processStates[process.state]} />
        )}
      </p>
      {process !== undefined && !view.canControlProcesses && <p class="hint">{t.composeHint}</p>}
      {commands.map(([action, command]) => (
        <div class="process-action" key={action}>
          {view.canControlProcesses ? (
            <ActionButton
              label={t.processActions[action]}
              action={processAction(view, name, action)}
              tone={action === 'kill' ? 'danger' : undefined}
            />
          ) : (
            <strong>{t.processActions[action]}</strong>
          )}
          <Command command={command} />
        </div>
      ))}
    </Panel>
  );
}

function Log({
  pod: { uid, namespace, name },
  containers,
  nowMs,
}: {
  readonly pod: PodSummary;
  readonly containers: readonly string[];
  readonly nowMs: number;
}): JSX.Element {
  const { t } = usePage();
  const [container = containers[0], setContainer] = useState<string>();
  const path = container === undefined ? undefined : `pods/${uid}/log?container=${container}`;
  const { value, error } = useFetched<LogTail>(path, Math.floor(nowMs / LOG_REFRESH_MS));
  return (
    <>
      {containers.length > 1 && (
        <select
          aria-label={t.container}
          value={container}
          onChange={(event) => setContainer(event.currentTarget.value)}
        >
          {containers.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      )}
      {error !== undefined && <p class="notice failing">{error}</p>}
      <p class="hint">{t.logHint}</p>
      <Command command={`kubectl -n ${namespace} logs ${name} -c ${container}`} />
      {value?.isCut === true && <p class="notice">{t.logCut}</p>}
      {value !== undefined && (
        <pre class="log" tabIndex={0}>
          {value.text === '' ? t.noLog : value.text}
        </pre>
      )}
    </>
  );
}

function Events({ events }: Pick<ObjectDetails, 'events'>): JSX.Element {
  const { t } = usePage();
  return (
    <ul class="events">
      {events.map(({ atMs, type, reason, message, count }, i) => (
        <li key={i}>
          <time>{formatClock(atMs)}</time>
          <StateBadge
            state={type === 'Warning' ? 'failing' : 'ready'}
            text={count > 1 ? `${reason} × ${count}` : reason}
          />
          <p>{message}</p>
        </li>
      ))}
      {events.length === 0 && <li class="hint">{t.noEvents}</li>}
    </ul>
  );
}

function ObjectPanel({ uid, cluster }: { readonly uid: string; readonly cluster: Cluster }): JSX.Element {
  const { t, showPod } = usePage();
  const [tab, setTab] = useState<keyof typeof t.tabs>('yaml');
  // The title and the last details stay after a deletion.
  const [object] = useState(cluster.objects.get(uid));
  const exists = cluster.objects.has(uid);
  const { value: details } = useFetched<ObjectDetails>(`objects/${uid}`, exists ? cluster.version : 0);
  const tabs = object?.kind === 'Pod' && exists ? (['yaml', 'events', 'logs'] as const) : (['yaml', 'events'] as const);
  return (
    <Panel title={`${object?.kind ?? ''} ${object?.name ?? ''}`}>
      {!exists && <p class="notice">{t.gone}</p>}
      {object?.kind === 'Pod' && (
        <div class="actions">
          <button type="button" class="primary" onClick={() => showPod(uid)}>
            {t.showLife}
          </button>
          <ActionButton
            label={t.deletePod}
            action={exists ? deletePodAction(object, cluster.example) : undefined}
            tone="danger"
          />
        </div>
      )}
      <div class="tabs">
        {tabs.map((each) => (
          <button type="button" key={each} aria-pressed={each === tab} onClick={() => setTab(each)}>
            {t.tabs[each]}
          </button>
        ))}
      </div>
      {details !== undefined && tab === 'yaml' && <pre tabIndex={0}>{details.yaml}</pre>}
      {details !== undefined && tab === 'events' && <Events events={details.events} />}
      {details !== undefined && tab === 'logs' && object?.kind === 'Pod' && (
        <Log pod={object} containers={details.containers} nowMs={cluster.controlPlane.nowMs} />
      )}
    </Panel>
  );
}

export function DetailsPanel({
  selection,
  cluster,
}: {
  readonly selection: Selection;
  readonly cluster: Cluster;
}): JSX.Element {
  return 'uid' in selection ? (
    <ObjectPanel key={selection.uid} uid={selection.uid} cluster={cluster} />
  ) : (
    <ProcessPanel key={selection.process} name={selection.process} view={cluster.controlPlane} />
  );
}
