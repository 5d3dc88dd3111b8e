import { isDeepStrictEqual } from 'node:util';
import {
  ApiException,
  AppsV1Api,
  CoreV1Api,
  CustomObjectsApi,
  PatchStrategy,
  setHeaderOptions,
  type KubeConfig,
  type V1Deployment,
} from '@kubernetes/client-node';
import { ferries, type Ferry, type FerryStatus } from './ferry.ts';

/** On a Ferry's Deployment and pods. The value is the Ferry's name. */
export const FERRY_LABEL = 'example.com/ferry';
const FINALIZER = 'example.com/timetable';
const TIMETABLE = 'timetable';

const serverSideApply = setHeaderOptions('Content-Type', PatchStrategy.ServerSideApply);
const mergePatch = setHeaderOptions('Content-Type', PatchStrategy.MergePatch);

/**
 * Gives each Ferry a Deployment and an entry in its namespace's timetable. The Ferry owns the Deployment, so the garbage collector
 * deletes it. All Ferries share the timetable, so removing the entry takes a finalizer.
 */
export class Reconciler {
  readonly #apps: AppsV1Api;
  readonly #core: CoreV1Api;
  readonly #custom: CustomObjectsApi;

  constructor(config: KubeConfig) {
    this.#apps = config.makeApiClient(AppsV1Api);
    this.#core = config.makeApiClient(CoreV1Api);
    this.#custom = config.makeApiClient(CustomObjectsApi);
  }

  /** Idempotent: it acts on the current state, whichever event caused the call. */
  async reconcile(namespace: string, name: string): Promise<void> {
    const target = { ...ferries, namespace, name };
    const ferry: Ferry | undefined = await this.#custom.getNamespacedCustomObject(target).catch(ignoreNotFound);
    if (ferry === undefined) return;
    const { deletionTimestamp, finalizers = [], resourceVersion } = ferry.metadata;
    const setFinalizers = async (list: readonly string[]): Promise<void> => {
      // With the resourceVersion, the patch fails instead of overwriting another controller's change.
      const body = { metadata: { resourceVersion, finalizers: list } };
      await this.#custom.patchNamespacedCustomObject({ ...target, body }, mergePatch);
    };

    if (deletionTimestamp !== undefined) {
      if (!finalizers.includes(FINALIZER)) return;
      await this.#removeFromTimetable(ferry);
      await setFinalizers(finalizers.filter((each) => each !== FINALIZER));
      return;
    }

    if (!finalizers.includes(FINALIZER)) await setFinalizers([...finalizers, FINALIZER]);
    await this.#addToTimetable(ferry);
    const deployment = await this.#apps.patchNamespacedDeployment(
      { namespace, name, body: deploymentFor(ferry), fieldManager: 'ferry-operator', force: true },
      serverSideApply,
    );
    const status = statusOf(ferry, deployment);
    if (!isDeepStrictEqual(status, ferry.status))
      await this.#custom.patchNamespacedCustomObjectStatus({ ...target, body: { status } }, mergePatch);
  }

  async #addToTimetable({ metadata: { namespace, name }, spec }: Ferry): Promise<void> {
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: TIMETABLE }, data: { [name]: spec.route } };
    // One field manager per Ferry, or applying this entry would remove the others.
    const fieldManager = `ferry-operator/${name}`;
    await this.#core.patchNamespacedConfigMap(
      { namespace, name: TIMETABLE, body, fieldManager, force: true },
      serverSideApply,
    );
  }

  async #removeFromTimetable({ metadata: { namespace, name } }: Ferry): Promise<void> {
    const body = { data: { [name]: null } };
    // If the namespace is being deleted, the timetable may be gone already.
    await this.#core.patchNamespacedConfigMap({ namespace, name: TIMETABLE, body }, mergePatch).catch(ignoreNotFound);
  }
}

function deploymentFor({ apiVersion, kind, metadata: { name, uid }, spec }: Ferry): V1Deployment {
  const labels = { [FERRY_LABEL]: name };
  const owner = { apiVersion, kind, name, uid, controller: true, blockOwnerDeletion: true };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, labels, ownerReferences: [owner] },
    spec: {
      replicas: spec.replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'ferry', image: spec.image }] } },
    },
  };
}

function statusOf({ metadata, spec }: Ferry, deployment: V1Deployment): FerryStatus {
  const { observedGeneration, replicas, updatedReplicas, readyReplicas = 0 } = deployment.status ?? {};
  const isRolledOut =
    observedGeneration === deployment.metadata?.generation &&
    [replicas, updatedReplicas, readyReplicas].every((count) => count === spec.replicas);
  return { phase: isRolledOut ? 'Ready' : 'Pending', readyReplicas, observedGeneration: metadata.generation };
}

function ignoreNotFound(error: unknown): undefined {
  if (error instanceof ApiException && error.code === 404) return undefined;
  throw error;
}
