/**
 * Records that the store has been bootstrapped, and performs member replacements. One instance runs per machine, in the
 * supervisor or in the Compose service `naru`.
 */
import { pause } from '@naru/component/poll';
import { entryOf, findObstacle, nextStep, type ManagedMember } from './replacement-plan.ts';
import type { StoreAdmin, StoreState } from './store-admin.ts';
import { describeCorruption, describeLostQuorum, listNames, type StoreCommands } from './store-advice.ts';
import type { Replacement, StoreRecord } from './store-record.ts';
import { quorumOf } from './store-status.ts';

const IDLE_POLL_MS = 1000;
const BUSY_POLL_MS = 200;
const ALARM_POLL_MS = 15_000;
/** Other members are briefly down during cluster startup, so a blocked replacement is reported only after this long. */
const REPORT_OBSTACLE_AFTER_MS = 10_000;
/** How long another machine's learner may stay silent before it loses its place. That machine adds it again when it returns. */
const LEARNER_SILENCE_MS = 15_000;

export interface StoreKeeperOptions {
  /** The members on this machine. Read at each pass, like `remoteMembers`, so it may be a getter. */
  readonly members: readonly ManagedMember[];
  readonly remoteMembers?: readonly ManagedMember[] | undefined;
  /** Whether a member that the store does not have may be added. False until the machine is known not to have been removed. */
  readonly mayJoin?: (name: string) => boolean;
  readonly record: StoreRecord;
  readonly admin: Pick<StoreAdmin, 'statuses' | 'state' | 'addLearner' | 'change'>;
  readonly commands: StoreCommands;
  readonly print: (text: string) => void;
  /** Restarts the member's process. A no-op under Compose, where the container engine does that. */
  readonly restart: (name: string) => Promise<unknown>;
}

export class StoreKeeper implements AsyncDisposable {
  readonly #options: StoreKeeperOptions;
  readonly #stop = new AbortController();
  /** Each member is replaced automatically only once: repeated data loss indicates a fault that replacement does not fix. */
  readonly #replacedAutomatically = new Set<string>();
  /** The last message printed for each topic, used to suppress repeats. */
  readonly #said = new Map<string, string | undefined>();
  #emptySinceMs: number | undefined;
  #silentLearner: { readonly id: bigint; readonly sinceMs: number } | undefined;
  #alarmsCheckedMs = performance.now();
  #isBusy = true;
  #loop: Promise<void> | undefined;

  constructor(options: StoreKeeperOptions) {
    this.#options = options;
  }

  /** True until the bootstrap is recorded, and while a replacement is in progress or about to begin. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  get #allMembers(): readonly ManagedMember[] {
    return [...this.#options.members, ...(this.#options.remoteMembers ?? [])];
  }

  start(): void {
    this.#loop = this.#run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#loop;
  }

  /** Runs one reconciliation pass: records the bootstrap, advances replacements and reports alarms. */
  async reconcile(nowMs: number): Promise<void> {
    const { members, record, admin, commands } = this.#options;
    if ((await record.state()) === 'new') {
      if (!(await admin.statuses()).some(({ hasLeader }) => hasLeader)) return;
      await record.setState('existing');
    }
    const replacements = await Promise.all(members.map(async ({ name }) => await record.replacement(name)));
    const empty = members.filter(({ name }, i) => replacements[i] === undefined && record.isEmpty(name));
    const isReplacing = replacements.some((each) => each !== undefined);
    this.#emptySinceMs = empty.length === 0 ? undefined : (this.#emptySinceMs ?? nowMs);
    if (empty.length === 0) this.#say('empty', undefined);
    const isPatient = nowMs - (this.#emptySinceMs ?? -Infinity) < REPORT_OBSTACLE_AFTER_MS;
    this.#isBusy = isReplacing || isPatient;
    if (isReplacing || empty.length > 0) {
      const state = await admin.state();
      for (const [i, member] of members.entries()) {
        const replacement = replacements[i];
        if (replacement !== undefined) await this.#advance(member, replacement, state, nowMs);
      }
      const obstacle = empty.length === 0 ? undefined : await this.#replaceEmpty(empty, state);
      if (obstacle !== undefined && !isPatient) this.#say('empty', obstacle);
    }
    if (nowMs - this.#alarmsCheckedMs < ALARM_POLL_MS) return;
    this.#alarmsCheckedMs = nowMs;
    this.#say('alarm', describeCorruption(await admin.statuses(), this.#allMembers.length, commands));
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await this.reconcile(performance.now()).then(
        () => this.#say('error', undefined),
        (error: Error) => this.#say('error', `failed to reconcile the store's members: ${error.message}`),
      );
      await pause(this.#isBusy ? BUSY_POLL_MS : IDLE_POLL_MS, signal);
    }
  }

  /** Requests replacements for members that have no data. @returns a message for the user if that is unsafe */
  async #replaceEmpty(empty: readonly ManagedMember[], state: StoreState): Promise<string | undefined> {
    const { record, commands, print, remoteMembers = [] } = this.#options;
    const members = this.#allMembers;
    const names = empty.map(({ name }) => name);
    if (
      state.members === undefined &&
      remoteMembers.length === 0 &&
      members.length - names.length < quorumOf(members.length)
    )
      return describeLostQuorum(names, members.length, commands);
    // An unstarted member was added manually, or is an initial member that starts late. It joins under its existing ID.
    const unstarted = empty.filter((each) => entryOf(each, state.members)?.name === '');
    for (const { name } of unstarted) await record.requestReplacement(name, undefined);
    if (unstarted.length > 0) return undefined;
    const command = commands.replace(names);
    if (names.some((name) => this.#replacedAutomatically.has(name)))
      return `data lost again on ${listNames(names)}; check the disk. A member is replaced automatically only once. To replace it again:\n  ${command}`;
    const obstacle = findObstacle(names, members, state);
    const isNew =
      remoteMembers.length > 0 &&
      state.members !== undefined &&
      empty.every((each) => entryOf(each, state.members) === undefined);
    if (isNew && !names.every((name) => this.#options.mayJoin?.(name) ?? true)) return undefined;
    if (obstacle !== undefined && isNew)
      return `${listNames(names)} cannot join the store yet: ${obstacle}. Start that member, or run \`naru member remove\` for it`;
    if (obstacle !== undefined)
      return `data lost on ${listNames(names)}, and ${obstacle}. The replacement starts when all other members are healthy. To request it manually:\n  ${command}`;
    for (const member of empty) {
      if (!isNew) this.#replacedAutomatically.add(member.name);
      await record.requestReplacement(member.name, entryOf(member, state.members)?.id);
      print(
        isNew
          ? `adding ${member.name} to the store as a learner`
          : `${member.name} has lost its data; replacing it with a new member`,
      );
    }
    this.#isBusy = true;
    return undefined;
  }

  async #advance(member: ManagedMember, replacement: Replacement, state: StoreState, nowMs: number): Promise<void> {
    const { record } = this.#options;
    // Errors are expected here: the store rejects a membership change until all voters have been connected for five seconds, and
    // a promotion until the learner has caught up.
    const waitingFor = await this.#step(member, replacement, state, nowMs).catch((error: Error) => error.message);
    const now = await record.replacement(member.name);
    if (now?.requestedAt === replacement.requestedAt && now.waitingFor !== waitingFor)
      await record.updateReplacement(member.name, { ...now, waitingFor });
  }

  /** Performs the next step of a replacement. @returns the reason why it is waiting, if it is */
  async #step(
    member: ManagedMember,
    replacement: Replacement,
    state: StoreState,
    nowMs: number,
  ): Promise<string | undefined> {
    const { record, admin, restart, print } = this.#options;
    const { name, peerUrl } = member;
    if (state.members === undefined) return 'the store has no quorum';
    const step = nextStep(member, replacement, { managed: this.#allMembers, members: state.members });
    switch (step.type) {
      case 'remove':
      case 'promote':
        await admin.change(state, step.type, step.id);
        return undefined;
      case 'add': {
        if (this.#allMembers.length > this.#options.members.length && this.#options.mayJoin?.(name) === false)
          return `the control plane's list of machines has not confirmed ${name}`;
        const obstacle = await this.#clearLearner(state, nowMs);
        if (obstacle !== undefined) return obstacle;
        // The store has dropped an earlier learner, whose files must be set aside like those of any other former member.
        if (replacement.initialCluster === undefined) await admin.addLearner(state, peerUrl);
        else await record.requestReplacement(name, undefined);
        return undefined;
      }
      case 'start':
        await record.updateReplacement(name, { ...replacement, initialCluster: step.initialCluster });
        await restart(name);
        return undefined;
      case 'wait':
        return `${name} has not started`;
      case 'done':
        await record.endReplacement(name);
        if (replacement.oldId !== undefined) print(`${name} has been replaced and is a voting member again`);
        return undefined;
      default:
        return step satisfies never;
    }
  }

  /** The store admits one learner at a time. Removes another machine's that stays silent. @returns why to wait, if there is one */
  async #clearLearner(state: StoreState, nowMs: number): Promise<string | undefined> {
    const { admin, print, members, remoteMembers = [] } = this.#options;
    const learner = state.members?.find((entry) => entry.isLearner && !members.some((each) => entryOf(each, [entry])));
    if (learner === undefined || remoteMembers.length === 0) return undefined;
    const { id } = learner;
    const listed = remoteMembers.find((each) => entryOf(each, [learner]))?.name;
    const isSilent = listed !== undefined && !state.statuses.some((each) => each.id === id);
    if (!isSilent || this.#silentLearner?.id !== id) this.#silentLearner = { id, sinceMs: nowMs };
    const name = listed ?? id.toString(16);
    if (nowMs - this.#silentLearner.sinceMs < LEARNER_SILENCE_MS)
      return `the learner ${name} (${learner.peerUrls.join()}) has to catch up first; \`naru member remove ${name}\` removes it`;
    await admin.change(state, 'remove', id);
    print(`removed the learner ${name} from the store, because it does not respond`);
    return undefined;
  }

  #say(topic: string, text: string | undefined): void {
    if (text !== undefined && text !== this.#said.get(topic)) this.#options.print(text);
    this.#said.set(topic, text);
  }
}
