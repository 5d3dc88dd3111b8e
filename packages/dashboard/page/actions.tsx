/** Buttons for actions, and the shell commands that do the same. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ControlPlaneView, ExampleView, ProcessAction, WorkloadSummary } from '../src/protocol.ts';
import { listOf, type Cluster, type Objects } from './cluster.ts';
import { usePage, type Action } from './context.ts';

export function Command({ command }: { readonly command: string }): JSX.Element {
  const { t } = usePage();
  const [copied, setCopied] = useState<string>();
  const copy = (): void =>
    void navigator.clipboard.writeText(command).then(
      () => setCopied(command),
      () => undefined,
    );
  return (
    <span class="command">
      <code>{command}</code>
      <button type="button" class="quiet" onClick={copy}>
        {copied === command ? t.copied : t.copy}
      </button>
    </span>
  );
}

interface ButtonProps {
  readonly label: string;
  readonly action: Action | undefined;
  readonly tone?: 'primary' | 'danger' | undefined;
  /** Whether each click of a double click counts. */
  readonly repeats?: boolean;
}

export function ActionButton({ label, action, tone, repeats = false }: ButtonProps): JSX.Element {
  const { run } = usePage();
  return (
    <button
      type="button"
      class={tone ?? ''}
      title={action?.command ?? ''}
      disabled={action === undefined}
      onClick={({ detail: clicks }) => action !== undefined && (repeats || clicks <= 1) && run(action)}
    >
      {label}
    </button>
  );
}

export function processAction(view: ControlPlaneView, name: string, action: ProcessAction): Action | undefined {
  const command = view.processes.find((each) => each.name === name)?.commands[action];
  if (command === undefined) return undefined;
  return view.canControlProcesses ? { command, path: `processes/${name}/${action}` } : { command };
}

/** The next steps of a failover experiment. */
export function StoreActions({ view }: { readonly view: ControlPlaneView }): JSX.Element {
  const { t } = usePage();
  const leader = view.members.find(({ state }) => state === 'leader')?.name ?? '';
  const failed = view.members.filter(({ state }) => state === 'down' || state === 'paused');
  return (
    <div class="actions">
      {failed.map(({ name, state }) => (
        <ActionButton
          key={name}
          label={t.revive(name)}
          action={processAction(view, name, state === 'paused' ? 'resume' : 'restart')}
          tone="primary"
        />
      ))}
      <ActionButton label={t.killLeader} action={processAction(view, leader, 'kill')} tone="danger" />
    </div>
  );
}

export function findExample(objects: Objects, example: ExampleView): WorkloadSummary | undefined {
  return listOf(objects, 'Deployment').find(
    ({ namespace, name }) => namespace === example.namespace && name === example.deployment,
  );
}

export function DeployButton({ example }: { readonly example: ExampleView }): JSX.Element {
  const { t } = usePage();
  const action = { command: `kubectl apply -f ${example.file}`, path: 'example/deploy' };
  return <ActionButton label={t.deploy} action={action} tone="primary" />;
}

/** The dashboard deletes only the example's pods. For another pod it shows the command. */
export function deletePodAction(
  pod: { readonly namespace: string; readonly name: string },
  example: ExampleView,
): Action {
  const command = `kubectl -n ${pod.namespace} delete pod ${pod.name}`;
  return pod.namespace === example.namespace
    ? { command, path: 'example/deletePod', body: { pod: pod.name } }
    : { command };
}

export function ExampleActions({ objects, example }: Pick<Cluster, 'objects' | 'example'>): JSX.Element {
  const { t } = usePage();
  const deployment = findExample(objects, example);
  if (deployment === undefined)
    return (
      <div class="actions">
        <DeployButton example={example} />
      </div>
    );
  const { namespace, deployment: name, container, images, replicasMax, url } = example;
  const kubectl = `kubectl -n ${namespace}`;
  const scale = (replicas: number): Action | undefined =>
    replicas < 0 || replicas > replicasMax
      ? undefined
      : {
          command: `${kubectl} scale deployment/${name} --replicas=${replicas}`,
          path: 'example/scale',
          body: { replicas },
        };
  const image = images[(images.indexOf(deployment.images[0] ?? '') + 1) % images.length] ?? '';
  const rollOut = {
    command: `${kubectl} set image deployment/${name} ${container}=${image}`,
    path: 'example/rollOut',
    body: { image },
  };
  const revision = deployment.revision - 1;
  const rollBack = {
    command: `${kubectl} rollout undo deployment/${name} --to-revision=${revision}`,
    path: 'example/rollBack',
    body: { revision },
  };
  return (
    <div class="actions">
      <ActionButton label={t.scaleDown} action={scale(deployment.desired - 1)} repeats />
      <ActionButton label={t.scaleUp} action={scale(deployment.desired + 1)} repeats />
      <ActionButton label={t.rollOut} action={rollOut} tone="primary" />
      <ActionButton label={t.rollBack} action={revision > 0 ? rollBack : undefined} />
      <a href={url} target="_blank" rel="noreferrer">
        {t.open} {new URL(url).host}
      </a>
    </div>
  );
}
