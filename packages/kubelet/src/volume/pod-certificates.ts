import { generateKeyPair, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';
import {
  namespaceOf,
  parseTime,
  podCertificateRequests,
  serviceAccounts,
  type Model,
  type Node,
  type Pod,
  type PodCertificateRequest,
  type Stored,
} from '@naru/api';
import type { EventRecorder } from '@naru/client';
import { emptyRequestOf, encodePem, messageOf, pemBlocks } from '@naru/component';
import { specOf } from '../plan/pod-spec.ts';
import { PodWatch, type PodWatchOptions } from './pod-watch.ts';

/** A request that has disappeared is replaced when it is this old. A refresh that takes this long is reported. */
const PATIENCE_MS = 600_000;
/** Spreads the refreshes of certificates that were issued together. */
const JITTER_MS = 300_000;
const RECHECK_MS = 60_000;

const generate = promisify(generateKeyPair);
const keyTypes: Readonly<Record<string, () => Promise<{ readonly privateKey: KeyObject }>>> = {
  RSA3072: async () => await generate('rsa', { modulusLength: 3072 }),
  RSA4096: async () => await generate('rsa', { modulusLength: 4096 }),
  ECDSAP256: async () => await generate('ec', { namedCurve: 'P-256' }),
  ECDSAP384: async () => await generate('ec', { namedCurve: 'P-384' }),
  ECDSAP521: async () => await generate('ec', { namedCurve: 'P-521' }),
  ED25519: async () => await generate('ed25519'),
};

type Projection = Model<'V1PodCertificateProjection'>;

interface PodCertificatesOptions extends PodWatchOptions {
  readonly nodeName: string;
  readonly node: () => Node | undefined;
  readonly recorder: Pick<EventRecorder, 'event'>;
}

/** A private key and its certificate chain, in PEM. */
interface Credentials {
  readonly key: string;
  readonly chain: string;
}

interface Issued extends Credentials {
  readonly refreshAt: number;
  readonly expiresAt: number;
  /** The reasons of the events that were recorded about it. */
  readonly reported: Set<string>;
}

/** The state of one projection. Like upstream's, it is only in memory, so a restarted kubelet requests a new certificate. */
interface State {
  issued?: Issued;
  pending?: { readonly name: string; readonly key: string; readonly abandonAt: number } | undefined;
  /** A signer's denial or failure, which is final. */
  refusal?: string;
}

/** Provides the keys and certificates of `podCertificate` projections, through PodCertificateRequests. */
export class PodCertificates {
  readonly #options: PodCertificatesOptions;
  readonly #watch: PodWatch<PodCertificateRequest>;
  /** By pod UID and the projection's ID. */
  readonly #states = new Map<string, Map<string, State>>();

  constructor(options: PodCertificatesOptions) {
    this.#options = options;
    const fieldSelector = `spec.nodeName=${options.nodeName}`;
    this.#watch = new PodWatch(podCertificateRequests, { fieldSelector, podOf: ({ spec }) => spec.podUID }, options);
  }

  /**
   * The projection's current credentials. Requests new ones if there are none or they are due; the answer wakes the pod.
   * @param id tells the projection from the pod's others
   * @throws Error until the first certificate is issued, and after a refusal
   */
  async credentials(pod: Stored<Pod>, id: string, projection: Projection): Promise<Credentials> {
    const { clock, logger } = this.#options;
    const states = this.#states.get(pod.metadata.uid) ?? new Map<string, State>();
    const state = states.get(id) ?? {};
    this.#states.set(pod.metadata.uid, states.set(id, state));
    this.#collectAnswer(pod, state);
    if (state.refusal !== undefined) throw new Error(state.refusal);
    const { issued } = state;
    if (issued === undefined) {
      state.pending ??= await this.#request(pod, projection);
      throw new Error('credential bundle is not issued yet');
    }
    if (clock.now() < issued.refreshAt) return issued;
    this.#reportOverdue(pod, issued);
    state.pending ??= await this.#request(pod, projection).catch((error: unknown) => {
      logger.warn({ pod: pod.metadata.uid, err: messageOf(error) }, 'failed to refresh a pod certificate, retrying');
      return undefined;
    });
    return issued;
  }

  /** When `credentials` must next be called for the pod. */
  refreshAt(podUid: string): number | undefined {
    const now = this.#options.clock.now();
    const times = [...(this.#states.get(podUid)?.values() ?? [])]
      .filter(({ refusal }) => refusal === undefined)
      .map(({ issued }) => (issued !== undefined && issued.refreshAt > now ? issued.refreshAt : now + RECHECK_MS));
    return times.length === 0 ? undefined : Math.min(...times);
  }

  async forget(podUid: string): Promise<void> {
    this.#states.delete(podUid);
    await this.#watch.release(podUid);
  }

  #collectAnswer(pod: Stored<Pod>, state: State): void {
    const { clock, random, recorder } = this.#options;
    const requests = this.#watch.acquire(pod.metadata.uid);
    if (state.pending === undefined) return;
    const { name, key, abandonAt } = state.pending;
    const request = requests.get(namespaceOf(pod), name);
    const { conditions = [], certificateChain = '', beginRefreshAt, notAfter } = request?.status ?? {};
    const answer = conditions.find(({ type }) => ['Issued', 'Denied', 'Failed'].includes(type));
    if (answer !== undefined || (request === undefined && clock.now() > abandonAt)) state.pending = undefined;
    if (answer?.type === 'Issued')
      state.issued = {
        key,
        chain: pemBlocks(certificateChain).map(encodePem).join(''),
        refreshAt: parseTime(beginRefreshAt) + random() * JITTER_MS,
        expiresAt: parseTime(notAfter),
        reported: new Set(),
      };
    else if (answer !== undefined) {
      const why = `reason=${JSON.stringify(answer.reason)} message=${JSON.stringify(answer.message)}`;
      state.refusal = `PodCertificateRequest was permanently ${answer.type.toLowerCase()}: ${why}`;
      recorder.event(pod, { type: 'Warning', reason: answer.type, message: state.refusal });
    }
  }

  #reportOverdue(pod: Stored<Pod>, { refreshAt, expiresAt, reported }: Issued): void {
    const { clock, recorder } = this.#options;
    for (const [at, reason, message] of [
      [refreshAt + PATIENCE_MS, 'CertificateOverdueForRefresh', 'PodCertificate refresh overdue'],
      [expiresAt, 'CertificateExpired', 'PodCertificate expired'],
    ] as const) {
      if (clock.now() <= at || reported.has(reason)) continue;
      reported.add(reason);
      recorder.event(pod, { type: 'Warning', reason, message });
    }
  }

  async #request(pod: Stored<Pod>, projection: Projection): Promise<State['pending']> {
    const { client, clock, nodeName, node, signal } = this.#options;
    const { signerName, keyType, maxExpirationSeconds, userAnnotations } = projection;
    const { name, uid } = pod.metadata;
    const [namespace, serviceAccountName] = [namespaceOf(pod), specOf(pod).serviceAccountName ?? 'default'];
    const nodeUID = node()?.metadata.uid;
    if (nodeUID === undefined) throw new Error('the node is not registered yet');
    const account = await client.get(serviceAccounts, serviceAccountName, { namespace, signal });
    const { privateKey } = (await keyTypes[keyType]?.()) ?? {};
    if (privateKey === undefined) throw new Error(`unknown key type "${keyType}"`);
    const request: PodCertificateRequest = {
      apiVersion: 'certificates.k8s.io/v1',
      kind: 'PodCertificateRequest',
      metadata: { namespace, generateName: 'req-', ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name, uid }] },
      spec: {
        signerName,
        podName: name,
        podUID: uid,
        serviceAccountName,
        serviceAccountUID: account.metadata.uid,
        nodeName,
        nodeUID,
        stubPKCS10Request: emptyRequestOf(privateKey).toString('base64'),
        ...(maxExpirationSeconds !== undefined && { maxExpirationSeconds }),
        ...(userAnnotations !== undefined && { unverifiedUserAnnotations: userAnnotations }),
      },
    };
    const { metadata } = await client.create(podCertificateRequests, request, { signal });
    // The answer may have arrived before this response.
    this.#options.onChange(uid);
    const key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
    return { name: metadata.name, key, abandonAt: clock.now() + PATIENCE_MS };
  }
}
