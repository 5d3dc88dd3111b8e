/** The HTTP client for one extender, using upstream's extender/v1 protocol. */
import {
  checkTls,
  clientTlsOptions,
  readAsciiText,
  responseText,
  timeoutSignal,
  type TlsMaterial,
} from '@naru/component';
import { initAndRegularContainers, type Binding, type Node, type Pod, type Stored } from '@naru/api';
import { lenientAgent } from '@naru/component/lenient-agent';
import { request, type Agent } from 'undici';
import type { ExtenderConfig } from './extender-config.ts';

/** Response size limit, enough for the node list of a large cluster. */
const RESPONSE_BYTES_MAX = 256 << 20;

/** Failure reasons by node name. */
type Failures = Readonly<Record<string, string>>;

interface FilterResult {
  readonly nodeNames: readonly string[];
  readonly failed: Failures;
  /** Nodes on which preemption would not help. */
  readonly unresolvable: Failures;
}

interface Victims {
  readonly pods: readonly Stored<Pod>[];
  readonly budgetViolations: number;
}

export class HttpExtender implements AsyncDisposable {
  readonly config: ExtenderConfig;
  #agent: Promise<Agent> | undefined;

  constructor(config: ExtenderConfig) {
    this.config = config;
  }

  get name(): string {
    return this.config.urlPrefix;
  }

  isInterested({ spec }: Stored<Pod>): boolean {
    const { managedResources } = this.config;
    if (managedResources.size === 0) return true;
    return initAndRegularContainers(spec).some(({ resources }) =>
      [resources?.requests, resources?.limits].some((each) =>
        Object.keys(each ?? {}).some((name) => managedResources.has(name)),
      ),
    );
  }

  /** Calls the filter verb. @throws Error if the call fails, reports an error, or returns a node that was not in the request. */
  async filter(pod: Stored<Pod>, nodes: readonly Stored<Node>[]): Promise<FilterResult> {
    const { filterVerb } = this.config;
    const asked = new Set(nodes.map(({ metadata }) => metadata.name));
    if (filterVerb === '') return { nodeNames: [...asked], failed: {}, unresolvable: {} };
    const answer = await this.#send(filterVerb, this.#requestBody(pod, nodes));
    const error = field(answer, 'Error');
    if (typeof error === 'string' && error !== '') throw new Error(error);
    const names = field(answer, 'NodeNames') as readonly string[] | null | undefined;
    const list = field(answer, 'Nodes') as { readonly items?: readonly Stored<Node>[] | null } | null | undefined;
    const nodeNames = names ?? (list?.items ?? []).map(({ metadata }) => metadata.name);
    const unknown = nodeNames.find((each) => !asked.has(each));
    if (unknown !== undefined)
      throw new Error(
        `extender ${JSON.stringify(this.name)} claims a filtered node ${JSON.stringify(unknown)} which is not found in the input node list`,
      );
    return {
      nodeNames,
      failed: (field(answer, 'FailedNodes') ?? {}) as Failures,
      unresolvable: (field(answer, 'FailedAndUnresolvableNodes') ?? {}) as Failures,
    };
  }

  /** The score of each node, 0 to 10 by the protocol, before it is weighted. @throws Error when it fails. */
  async prioritize(pod: Stored<Pod>, nodes: readonly Stored<Node>[]): Promise<ReadonlyMap<string, number>> {
    const { prioritizeVerb } = this.config;
    if (prioritizeVerb === '') return new Map();
    const answer = await this.#send(prioritizeVerb, this.#requestBody(pod, nodes));
    const scores = Array.isArray(answer) ? (answer as readonly object[]) : [];
    return new Map(scores.map((each) => [String(field(each, 'Host')), Number(field(each, 'Score') ?? 0)]));
  }

  /** Calls the preempt verb, which selects among the proposed nodes and victims. @throws Error if the call fails. */
  async preempt(pod: Stored<Pod>, victims: ReadonlyMap<string, Victims>): Promise<ReadonlyMap<string, Victims>> {
    const { preemptVerb, nodeCacheCapable } = this.config;
    const told = (of: (pod: Stored<Pod>) => unknown): object =>
      Object.fromEntries(
        [...victims].map(([name, { pods, budgetViolations }]) => [
          name,
          { Pods: pods.map(of), NumPDBViolations: budgetViolations },
        ]),
      );
    const answer = await this.#send(preemptVerb, {
      Pod: pod,
      ...(nodeCacheCapable
        ? { NodeNameToMetaVictims: told(({ metadata }) => ({ UID: metadata.uid })) }
        : { NodeNameToVictims: told((each) => each) }),
    });
    const chosen = (field(answer, 'NodeNameToMetaVictims') ?? {}) as Readonly<Record<string, object | null>>;
    return new Map(
      Object.entries(chosen).map(([name, each]) => {
        const uids = ((field(each ?? {}, 'Pods') ?? []) as readonly object[]).map((meta) => field(meta, 'UID'));
        const known = victims.get(name)?.pods ?? [];
        const pods = uids.map((uid) => {
          const found = known.find(({ metadata }) => metadata.uid === uid);
          if (found === undefined)
            throw new Error(
              `extender: ${this.name} claims to preempt pod (UID: ${String(uid)}) on node: ${name}, but the pod is not found on that node`,
            );
          return found;
        });
        return [name, { pods, budgetViolations: Number(field(each ?? {}, 'NumPDBViolations') ?? 0) }];
      }),
    );
  }

  /** Calls the bind verb; the extender creates the Binding itself. @throws Error if the call fails. */
  async bind({ metadata, target }: Binding): Promise<void> {
    const answer = await this.#send(this.config.bindVerb, {
      PodName: metadata.name,
      PodNamespace: metadata.namespace,
      PodUID: metadata.uid,
      Node: target.name,
    });
    const error = field(answer, 'Error');
    if (typeof error === 'string' && error !== '') throw new Error(error);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (await this.#agent)?.destroy();
  }

  #requestBody(pod: Stored<Pod>, nodes: readonly Stored<Node>[]): object {
    return this.config.nodeCacheCapable
      ? { Pod: pod, Nodes: null, NodeNames: nodes.map(({ metadata }) => metadata.name) }
      : { Pod: pod, Nodes: { metadata: {}, items: nodes }, NodeNames: null };
  }

  async #send(verb: string, question: object): Promise<object> {
    const url = `${this.config.urlPrefix}/${verb}`;
    this.#agent ??= newAgent(this.config);
    using signal = timeoutSignal(this.config.timeoutMs);
    const { statusCode, body } = await request(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(question),
      signal,
      dispatcher: await this.#agent,
    });
    if (statusCode !== 200) {
      await body.dump();
      throw new Error(`failed ${verb} with extender at URL ${url}, code ${statusCode}`);
    }
    const tooLarge = `the response from the extender at URL ${url} is too large`;
    return JSON.parse(await responseText(body, RESPONSE_BYTES_MAX, tooLarge)) as object;
  }
}

/** Reads a response field case-insensitively, as Go's JSON decoder does; extenders rely on that. */
function field(answer: object, name: string): unknown {
  const key = Object.keys(answer).find((each) => each.toLowerCase() === name.toLowerCase());
  return key === undefined ? undefined : (answer as Readonly<Record<string, unknown>>)[key];
}

/** Reads an extender's CA bundle, client certificate and key. @throws Error if they are unreadable or invalid */
export async function readExtenderTls({ tls }: ExtenderConfig): Promise<TlsMaterial> {
  const pem = (data = '', file = ''): string | undefined => {
    if (data !== '') return Buffer.from(data, 'base64').toString();
    return file === '' ? undefined : readAsciiText(file);
  };
  const [ca, cert, key] = [pem(tls.caData, tls.caFile), pem(tls.certData, tls.certFile), pem(tls.keyData, tls.keyFile)];
  const material = {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
  };
  checkTls(material);
  return material;
}

async function newAgent(config: ExtenderConfig): Promise<Agent> {
  const { insecure, serverName } = config.tls;
  return lenientAgent({
    ...clientTlsOptions(await readExtenderTls(config)),
    rejectUnauthorized: insecure !== true,
    ...(serverName === undefined ? {} : { servername: serverName }),
  });
}
