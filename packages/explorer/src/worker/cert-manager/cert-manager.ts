import { customResourceDefinitions, formatTime, isConflict, secrets, type KubeObject } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import type { EmbeddedCluster, StoreWrite } from '@naru/embedded';
import { StoreFollower } from '../store-follower.ts';
import { INJECT_ANNOTATION, injectAll } from './ca-injection.ts';
import { issueAll, type SecretReader } from './issuing.ts';
import { certificates, clusterIssuers, definitionNameOf, definitionOf, GROUP, isProvided, issuers } from './kinds.ts';

const kinds = [certificates, issuers, clusterIssuers];
const CONFLICTS_MAX = 5;

/**
 * Does the part of cert-manager's work that operators' manifests rely on. It acts only while the Certificate CRD is its own, so
 * it leaves a real cert-manager alone.
 */
export class CertManager {
  /** The fields of Certificates that have had no effect. */
  readonly warnings = new Set<string>();
  readonly #client: Client;
  readonly #cluster: EmbeddedCluster | undefined;
  /** The store keys of the Secrets that have been read. */
  readonly #secrets = new Set<string>();
  /** Set once manifests have needed the CRDs. */
  #follower: StoreFollower | undefined;
  /** Whether a relevant write has happened since the last `applied`. Always true for a cluster of processes, which has no feed. */
  #isDue = true;

  constructor(client: Client, cluster: EmbeddedCluster | undefined) {
    this.#client = client;
    this.#cluster = cluster;
  }

  /** The CRDs to install before these objects: none, unless they use cert-manager's kinds and neither they nor the cluster define any. */
  async missingDefinitions(objects: readonly KubeObject[]): Promise<readonly KubeObject[]> {
    const names = kinds.map(definitionNameOf);
    const isUsed = objects.some(
      ({ apiVersion, kind }) => apiVersion === `${GROUP}/v1` && kinds.some((each) => each.kind === kind),
    );
    if (!isUsed || objects.some(({ metadata }) => names.includes(metadata.name ?? ''))) return [];
    const { items } = await this.#client.list(customResourceDefinitions, { metadataOnly: true });
    if (items.some(({ metadata }) => names.includes(metadata.name))) return [];
    this.#follower ??= new StoreFollower({
      cluster: this.#cluster,
      isRelevant: (write) => this.#isRelevant(write) && (this.#isDue = true),
      reconcile: async () => await this.#reconcile(),
    });
    return kinds.map(definitionOf);
  }

  /** Resolves when the Certificates that have been applied are issued, and their CAs injected. */
  async applied(): Promise<void> {
    if (!this.#isDue || this.#follower === undefined) return;
    this.#isDue = this.#cluster === undefined;
    await this.#follower.sync();
  }

  #isRelevant({ key, value }: StoreWrite): boolean {
    return (
      key.startsWith(`/registry/${GROUP}/`) || this.#secrets.has(key) || value?.includes(INJECT_ANNOTATION) === true
    );
  }

  async #reconcile(conflicts = 0): Promise<void> {
    const client = this.#client;
    const definition = await unlessGone(client.get(customResourceDefinitions, definitionNameOf(certificates)));
    if (definition === undefined || !isProvided(definition)) return;
    const readSecret: SecretReader = async (namespace, name) => {
      this.#secrets.add(`/registry/secrets/${namespace}/${name}`);
      return await unlessGone(client.get(secrets, name, { namespace }));
    };
    const warn = (warning: string): void => void this.warnings.add(warning);
    const context = { client, readSecret, warn, now: formatTime(this.#cluster?.now() ?? Date.now()) };
    try {
      await injectAll(context, await issueAll(context));
    } catch (error) {
      if (!isConflict(error) || conflicts === CONFLICTS_MAX) throw error;
      await this.#reconcile(conflicts + 1);
    }
  }
}
