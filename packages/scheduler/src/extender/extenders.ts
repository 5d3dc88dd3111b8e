/** Calls the configured extenders in the same way as upstream's scheduler. */
import type { Binding, Node, Pod, Stored } from '@naru/api';
import type { Logger } from '@naru/component';
import { MAX_NODE_SCORE, unresolvable, unschedulable, type Rejection } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import type { Candidate } from '../framework/preemption.ts';
import type { HttpExtender } from './http-extender.ts';

/** Pseudo plugin name for rejections by an extender. Any cluster event requeues such pods. */
export const EXTENDER = 'Extender';
/** The maximum score in the extender protocol. */
const MAX_EXTENDER_SCORE = 10;

interface ExtenderResult {
  /** The nodes that passed all extender filters, with their weighted extender scores. */
  readonly allowed: ReadonlyMap<string, number>;
  readonly rejections: ReadonlyMap<string, Rejection>;
}

export class Extenders implements AsyncDisposable {
  readonly #extenders: readonly HttpExtender[];
  readonly #logger: Logger;

  constructor(extenders: readonly HttpExtender[], logger: Logger) {
    this.#extenders = extenders;
    this.#logger = logger;
  }

  areInterestedIn(pod: Stored<Pod>): boolean {
    return this.#extenders.some((each) => each.isInterested(pod));
  }

  /**
   * Filters the nodes through each extender in order, then scores the rest.
   * @throws Error if a non-ignorable filter call fails.
   */
  async filterAndScore(pod: Stored<Pod>, nodes: readonly Stored<Node>[]): Promise<ExtenderResult> {
    const interested = this.#extenders.filter((each) => each.isInterested(pod));
    const rejections = new Map<string, Rejection>();
    let left = nodes;
    for (const extender of interested) {
      if (left.length === 0) break;
      const answer = await this.#unlessIgnorable(extender, async () => await extender.filter(pod, left));
      if (answer === undefined) continue;
      for (const [name, reason] of Object.entries(answer.failed)) rejections.set(name, unschedulable(reason));
      for (const [name, reason] of Object.entries(answer.unresolvable)) rejections.set(name, unresolvable(reason));
      const names = new Set(answer.nodeNames);
      left = left.filter(({ metadata }) => names.has(metadata.name));
    }
    const allowed = new Map(left.map(({ metadata }) => [metadata.name, 0]));
    if (allowed.size > 1)
      await Promise.all(interested.map(async (each) => await this.#addScores(each, pod, left, allowed)));
    return { allowed, rejections };
  }

  /** Lets the extenders narrow the preemption candidates and their victims. @throws Error if a non-ignorable extender fails. */
  async processPreemption({ pod }: PodInfo, candidates: readonly Candidate[]): Promise<readonly Candidate[]> {
    let left = candidates;
    for (const extender of this.#extenders) {
      if (left.length === 0) break;
      if (extender.config.preemptVerb === '' || !extender.isInterested(pod)) continue;
      const asked = new Map(
        left.map(({ node, victims, budgetViolations }) => [
          node.name,
          { pods: victims.map((each) => each.pod), budgetViolations },
        ]),
      );
      const chosen = await this.#unlessIgnorable(extender, async () => {
        const answer = await extender.preempt(pod, asked);
        if (extender.config.ignorable) return answer;
        for (const [name, { pods }] of answer)
          if (pods.length === 0) throw new Error(`expected at least one victim pod on node ${JSON.stringify(name)}`);
        return answer;
      });
      if (chosen === undefined) continue;
      left = left.flatMap((candidate) => {
        const { pods = [], budgetViolations = 0 } = chosen.get(candidate.node.name) ?? {};
        const victims = candidate.victims.filter((each) => pods.includes(each.pod));
        return victims.length === 0 ? [] : [{ ...candidate, victims, budgetViolations }];
      });
    }
    return left;
  }

  /**
   * Binds the pod through an extender. Returns false if no extender bound it.
   * @throws Error if a non-ignorable extender fails.
   */
  async bind(pod: Stored<Pod>, binding: Binding): Promise<boolean> {
    for (const extender of this.#extenders) {
      if (extender.config.bindVerb === '' || !extender.isInterested(pod)) continue;
      const isBound = await this.#unlessIgnorable(extender, async () => {
        await extender.bind(binding);
        return true;
      });
      if (isBound === true) return true;
    }
    return false;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#extenders.map(async (each) => await each[Symbol.asyncDispose]()));
  }

  /** Adds one extender's weighted scores to `totals`. A failure is logged and otherwise ignored. */
  async #addScores(
    extender: HttpExtender,
    pod: Stored<Pod>,
    nodes: readonly Stored<Node>[],
    totals: Map<string, number>,
  ): Promise<void> {
    const factor = (extender.config.weight * MAX_NODE_SCORE) / MAX_EXTENDER_SCORE;
    try {
      for (const [name, score] of await extender.prioritize(pod, nodes)) {
        const total = totals.get(name);
        if (total !== undefined) totals.set(name, total + factor * score);
      }
    } catch (error) {
      this.#logger.warn({ err: error, extender: extender.name }, 'extender failed to score nodes');
    }
  }

  /** Runs an extender call. Returns undefined if an ignorable extender fails, and rethrows other failures. */
  async #unlessIgnorable<T>(extender: HttpExtender, ask: () => Promise<T>): Promise<T | undefined> {
    try {
      return await ask();
    } catch (error) {
      if (!extender.config.ignorable) throw error;
      this.#logger.warn({ err: error, extender: extender.name }, 'skipping an ignorable extender that failed');
      return undefined;
    }
  }
}
