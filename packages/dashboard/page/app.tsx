/** The frame of the page: navigation, preferences, banners and the last action's command. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { Command } from './actions.tsx';
import { post, takeToken } from './api.ts';
import { ClusterView } from './cluster-view.tsx';
import { useCluster, type Cluster, type Connection, type Followed } from './cluster.ts';
import { PageContext, usePage, type Action, type Page, type Selection } from './context.ts';
import { DetailsPanel } from './details-panel.tsx';
import { FailoverView } from './failover-view.tsx';
import { formatClock } from './format.ts';
import { en } from './messages-en.ts';
import { ko } from './messages-ko.ts';
import { PodView } from './pod-view.tsx';
import { StateBadge, type State } from './state-badge.tsx';
import { ProblemCount, StatusView } from './status-view.tsx';
import { WorkloadsView } from './workloads-view.tsx';

const views = ['cluster', 'failover', 'pod', 'workloads', 'status'] as const;
type View = (typeof views)[number];

const connectionStates = {
  connecting: 'starting',
  live: 'running',
  lost: 'down',
  refused: 'down',
} satisfies Record<Connection, State>;

interface Outcome {
  readonly action: Action;
  readonly isRunning?: boolean;
  readonly error?: string;
}

/** The fragment is `#/VIEW` or `#/pod/UID`. */
function useRoute(): { readonly view: View; readonly uid: string | undefined } {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    // Pasting a new URL into an open page changes only the fragment.
    addEventListener('hashchange', () => void takeToken().then(() => setHash(location.hash)));
  }, []);
  const [, name, uid] = /^#\/(\w+)(?:\/([-\w]+))?$/u.exec(hash) ?? [];
  return { view: views.find((each) => each === name) ?? 'cluster', uid };
}

function usePreference(key: string, fallback: string): readonly [string, (value: string) => void] {
  const [value, setValue] = useState(localStorage.getItem(key));
  const save = (next: string): void => {
    localStorage.setItem(key, next);
    setValue(next);
  };
  return [value ?? fallback, save];
}

function Banner({ cluster, connection, refusal }: Followed): JSX.Element | undefined {
  const { t } = usePage();
  if (refusal?.urlCommand !== undefined)
    return (
      <div class="banner">
        <p>{t.unauthorized}</p>
        <Command command={refusal.urlCommand} />
      </div>
    );
  if (refusal !== undefined) return <div class="banner">{t.refused(refusal.message)}</div>;
  if (cluster === undefined) return undefined;
  const { nowMs, stale, memoryUse } = cluster.controlPlane;
  if (connection === 'lost') return <div class="banner">{t.disconnected(formatClock(nowMs))}</div>;
  if (stale === undefined)
    return memoryUse === undefined || memoryUse.state === 'ok' ? undefined : (
      <div class="banner">{t.memoryWarnings[memoryUse.state]}</div>
    );
  return (
    <div class="banner">
      <strong>{t.stale(formatClock(stale.sinceMs))}</strong> <small>{stale.message}</small>
    </div>
  );
}

function CommandBar({ outcome, onClose }: { readonly outcome: Outcome; readonly onClose: () => void }): JSX.Element {
  const { t } = usePage();
  const { action, isRunning, error } = outcome;
  const isManual = action.path === undefined;
  return (
    <div class={`command-bar ${isManual ? 'manual' : ''}`}>
      <strong>{isManual ? t.runYourself : isRunning === true ? t.running : t.equivalent}</strong>
      <Command command={action.command} />
      <button type="button" class="quiet" onClick={onClose}>
        {t.close}
      </button>
      {error !== undefined && <p class="notice failing">{error}</p>}
    </div>
  );
}

function CurrentView({ view, uid, cluster }: ReturnType<typeof useRoute> & { readonly cluster: Cluster }): JSX.Element {
  if (view === 'failover') return <FailoverView cluster={cluster} />;
  if (view === 'status') return <StatusView cluster={cluster} />;
  if (view === 'pod') return <PodView cluster={cluster} uid={uid} />;
  return view === 'workloads' ? <WorkloadsView cluster={cluster} /> : <ClusterView cluster={cluster} />;
}

export function App(): JSX.Element {
  const followed = useCluster();
  const { cluster, connection } = followed;
  const route = useRoute();
  const [language, setLanguage] = usePreference('language', navigator.language.startsWith('ko') ? 'ko' : 'en');
  const [theme, setTheme] = usePreference('theme', '');
  const [selection, select] = useState<Selection>();
  const [outcome, setOutcome] = useState<Outcome>();
  const t = language === 'ko' ? ko : en;
  useEffect(() => {
    document.documentElement.lang = t.language;
    document.documentElement.style.colorScheme = theme;
  }, [t, theme]);
  useEffect(() => setOutcome(undefined), [route.view]);
  const page = useMemo((): Page => {
    const run = (action: Action): void => {
      setOutcome({ action, isRunning: action.path !== undefined });
      const finish = (result: Outcome): void => setOutcome((last) => (last?.action === action ? result : last));
      if (action.path !== undefined)
        post(action.path, action.body).then(
          () => finish({ action }),
          (error: Error) => finish({ action, error: error.message }),
        );
    };
    const showPod = (uid: string): void => {
      select(undefined);
      location.hash = `#/pod/${uid}`;
    };
    return { t, select, showPod, run };
  }, [t]);
  const toggleTheme = (): void => {
    const isDark = theme === '' ? matchMedia('(prefers-color-scheme: dark)').matches : theme === 'dark';
    setTheme(isDark ? 'light' : 'dark');
  };
  const freshness = connection !== 'live' ? 'disconnected' : cluster?.controlPlane.stale === undefined ? '' : 'stale';
  return (
    <PageContext.Provider value={page}>
      <header class="top">
        <h1>
          <img src="icon.svg" alt="" />
          naru
        </h1>
        <nav aria-label={t.navigation}>
          {views.map((each) => (
            <a key={each} href={`#/${each}`} aria-current={each === route.view ? 'page' : 'false'}>
              {t.views[each]}
              {each === 'status' && cluster !== undefined && <ProblemCount cluster={cluster} />}
            </a>
          ))}
        </nav>
        <div role="status">
          {outcome !== undefined && <CommandBar outcome={outcome} onClose={() => setOutcome(undefined)} />}
        </div>
        <div class="actions">
          <StateBadge state={connectionStates[connection]} text={t.connection[connection]} />
          <button
            type="button"
            class="quiet"
            lang={t === ko ? 'en' : 'ko'}
            onClick={() => setLanguage(t === ko ? 'en' : 'ko')}
          >
            {t.otherLanguage}
          </button>
          <button type="button" class="quiet" aria-label={t.toggleTheme} title={t.toggleTheme} onClick={toggleTheme}>
            <svg class="icon theme" viewBox="0 0 16 16" aria-hidden="true">
              <circle cx="8" cy="8" r="6" />
              <path d="M8 2a6 6 0 0 1 0 12z" />
            </svg>
          </button>
        </div>
      </header>
      <div role="alert">
        <Banner {...followed} />
      </div>
      <main class={freshness}>{cluster !== undefined && <CurrentView {...route} cluster={cluster} />}</main>
      {cluster !== undefined && selection !== undefined && <DetailsPanel selection={selection} cluster={cluster} />}
    </PageContext.Provider>
  );
}
