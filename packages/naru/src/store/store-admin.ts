/** Status and membership requests to the members of a store, over the JSON gateway. */
import { timeoutSignal } from '@naru/component';
import { decodeMemberListResponse, decodeStatusResponse, type Member } from '@naru/etcd';
import { request, type Dispatcher } from 'undici';
import { leaderOf, storeStatusOf, type StoreStatus } from './store-status.ts';

const STATUS_TIMEOUT_MS = 2000;
/** Longer than the store's own proposal timeout. */
const MEMBERSHIP_TIMEOUT_MS = 10_000;

export interface MemberEndpoint {
  readonly name: string;
  readonly url: string;
}

export interface StoreSurvey {
  /** The status of each reachable member. */
  readonly statuses: readonly StoreStatus[];
  /** The members that neither answered in time nor refused the connection. They may just be busy. */
  readonly silent?: readonly string[];
}

export interface StoreState extends StoreSurvey {
  /** The membership from a linearizable read; undefined without a quorum. */
  readonly members: readonly Member[] | undefined;
}

export class StoreAdmin {
  #endpoints: readonly MemberEndpoint[];
  readonly #dispatcher: () => Dispatcher;

  constructor(endpoints: readonly MemberEndpoint[], dispatcher: () => Dispatcher) {
    this.#endpoints = endpoints;
    this.#dispatcher = dispatcher;
  }

  setEndpoints(endpoints: readonly MemberEndpoint[]): void {
    this.#endpoints = endpoints;
  }

  /** The status of each reachable member. */
  async statuses(): Promise<StoreStatus[]> {
    return [...(await this.survey()).statuses];
  }

  async survey(): Promise<StoreSurvey> {
    const silent: string[] = [];
    const answers = this.#endpoints.map(async ({ name, url }) => {
      try {
        const answer = await this.#post(`${url}/v3/maintenance/status`, {}, STATUS_TIMEOUT_MS);
        return [storeStatusOf(name, decodeStatusResponse(answer))];
      } catch (error) {
        if ((error as Error).name.includes('Timeout')) silent.push(name);
        return [];
      }
    });
    return { statuses: (await Promise.all(answers)).flat(), silent };
  }

  async state(): Promise<StoreState> {
    const survey = await this.survey();
    const members = await this.#cluster(survey.statuses, 'list', { linearizable: true }).catch(() => undefined);
    return { ...survey, members };
  }

  /** One member's local view of the membership, which may be stale. @throws Error if the request fails */
  async knownMembers(name: string): Promise<readonly Member[]> {
    return await this.#clusterAt(name, 'list', {});
  }

  /** @throws Error with the store's message; the change may still have been applied */
  async addLearner({ statuses }: StoreState, peerUrl: string): Promise<void> {
    await this.#cluster(statuses, 'add', { peerURLs: [peerUrl], isLearner: true });
  }

  /** @throws Error with the store's message; the change may still have been applied */
  async change({ statuses }: StoreState, change: 'remove' | 'promote', id: bigint): Promise<void> {
    await this.#cluster(statuses, change, { ID: String(id) });
  }

  /** @throws Error with the store's message; the change may still have been applied */
  async setPeerUrl({ statuses }: StoreState, id: bigint, peerUrl: string): Promise<void> {
    await this.#cluster(statuses, 'update', { ID: String(id), peerURLs: [peerUrl] });
  }

  /** Transfers the leadership to the member with this ID. @throws Error with the store's message */
  async moveLeader({ statuses }: StoreState, id: bigint): Promise<void> {
    const url = `${this.#urlOf(leaderOf(statuses))}/v3/maintenance/transfer-leadership`;
    await this.#post(url, { targetID: String(id) }, MEMBERSHIP_TIMEOUT_MS);
  }

  #urlOf(name: string | undefined): string | undefined {
    return this.#endpoints.find((each) => each.name === name)?.url;
  }

  /** Sends a membership request, preferably to the leader: only the leader can check whether a learner has caught up. */
  async #cluster(statuses: readonly StoreStatus[], method: string, body: object): Promise<readonly Member[]> {
    const voters = statuses.filter(({ hasLeader, isLearner }) => hasLeader && !isLearner);
    const [best] = voters.toSorted((a, b) => b.term - a.term || Number(b.leader) - Number(a.leader));
    if (best === undefined) throw new Error('the store has no leader');
    return await this.#clusterAt(best.member, method, body);
  }

  async #clusterAt(name: string, method: string, body: object): Promise<readonly Member[]> {
    const answer = await this.#post(`${this.#urlOf(name)}/v3/cluster/member/${method}`, body, MEMBERSHIP_TIMEOUT_MS);
    return decodeMemberListResponse(answer).members;
  }

  async #post(url: string, body: object, timeoutMs: number): Promise<unknown> {
    using signal = timeoutSignal(timeoutMs);
    const answer = await request(url, {
      method: 'POST',
      body: JSON.stringify(body),
      dispatcher: this.#dispatcher(),
      headersTimeout: timeoutMs,
      signal,
    });
    const json = (await answer.body.json()) as { readonly message?: string };
    if (answer.statusCode !== 200) throw new Error(json.message ?? `status ${answer.statusCode}`);
    return json;
  }
}
