/** The triggers and descriptions of faults. */
import { ClusterError, type Fault, type FaultType } from '@naru/testing-core';
import { checkOptions, checkValue, integer, oneOf, text, type Rule } from '@naru/testing-core/calls';
import { stepName, type Names } from '../../names.ts';

/** What a get or list has returned. */
export interface Answer {
  /** A digest of the objects' UIDs. */
  readonly objects: string;
  /** The highest `resourceVersion` of those objects. */
  readonly revision: number;
}

/** One start of one of the operator's processes. */
export interface Source {
  /** Undefined unless the operator has several Deployments. */
  readonly deployment?: string | undefined;
  /** How often that process has been started before in this run. */
  readonly restarts?: number | undefined;
}

/** A request of the operator, or an event on one of its watches. */
export interface Call extends Source {
  readonly step: number;
  /** An API verb, or an event's type. */
  readonly verb: string;
  readonly kind: string;
  /** Of the request, or of an event's watch. Empty for all namespaces, and undefined for a cluster-scoped kind. */
  readonly namespace?: string | undefined;
  /** Empty for a collection, and for a name that the server generates. */
  readonly name: string;
  readonly subresource: string;
  /** Whether it is a write that fails if the object has changed. */
  readonly isConditional: boolean;
  /** Whether it is a list that any state satisfies, however old, or a streaming list that client-go would replace with one. */
  readonly acceptsStale: boolean;
  /** A request's namespace and selectors. */
  readonly scope?: string;
  /** For a request, how long the operator had been silent in this step. */
  readonly pauseMs?: number;
  answer?: Answer;
  /** The status code, or the effect of a fault. */
  outcome?: string;
  /** What a write has done to its object, whichever its verb. Undefined if it has changed nothing. */
  effect?: 'create' | 'update' | 'delete' | undefined;
  /** The `resourceVersion` of an event's object, or of the object that a write has returned. */
  revision?: number;
  /** Whether it is a list that a fault has answered with an older state. */
  isStale?: true;
  /** Whether a fault has made the request fail. */
  isFailedByFault?: true;
}

export const faultTypes = [
  'refuse',
  'lose-response',
  'restart',
  'pause',
  'fail-read',
  'lag-watch',
  'expire-watch',
  'stale-list',
] as const satisfies readonly FaultType[];
export const refusalCodes = [409, 429, 500] as const;

/** The label that an object has for a moment, to cause a conflict. */
export const TOUCH_LABEL = 'naru.dev/concurrent-write';

const readVerbs = ['get', 'list'];
const eventTypes = ['ADDED', 'MODIFIED', 'DELETED'];
const gerunds: Readonly<Record<string, string>> = {
  create: 'creating',
  update: 'updating',
  patch: 'patching',
  delete: 'deleting',
  deletecollection: 'deleting every',
};

export const isWrite = ({ verb }: Call): boolean => Object.hasOwn(gerunds, verb);
/** Whether it asks for a discovery document, or another path without a resource. */
export const isDiscovery = ({ kind }: Call): boolean => kind.startsWith('/');
export const isRead = (call: Call): boolean => readVerbs.includes(call.verb) && !isDiscovery(call);
export const isEvent = ({ verb }: Call): boolean => eventTypes.includes(verb);
export const isWatchFault = ({ type }: Fault): boolean => type === 'lag-watch' || type === 'expire-watch';

/** These come and go at their own pace, so they are neither progress nor part of the result. */
export const isIncidental = (kind: string): boolean => kind === 'Event' || kind === 'Lease';

/** Whether a request has failed. An absent object and one that exists already are how operators ask. */
export function isError(call: Call): boolean {
  const code = Number(call.outcome);
  const isAnswer = code === 404 ? ['get', 'delete'].includes(call.verb) : code === 409 && call.verb === 'create';
  return !isEvent(call) && !isIncidental(call.kind) && code >= 400 && !isAnswer;
}

/** The only namespaces that these calls watch. Undefined if they watch all, or none. */
export function watchedNamespaces(calls: readonly Call[]): string[] | undefined {
  const watches = calls.filter(({ verb, kind }) => verb === 'watch' && !isIncidental(kind));
  const namespaces = new Set(watches.flatMap(({ namespace }) => namespace ?? []));
  return namespaces.size === 0 || namespaces.has('') ? undefined : [...namespaces].toSorted();
}

/**
 * Whether a fault has failed a request of the operator's start, and no later step has reached the operator since.
 * @param calls those of one start
 */
export function isFailedStart(calls: readonly Call[]): boolean {
  // A watch is failed only as the streaming list after a restart.
  const failed = calls.find(({ isFailedByFault, step, verb }) => isFailedByFault && (step === 0 || verb === 'watch'));
  return failed !== undefined && calls.every(({ step, kind }) => step === failed.step || isIncidental(kind));
}

export const targetRule: Rule = {
  expected: 'KIND, KIND/NAME or KIND/NAME/SUBRESOURCE',
  accepts: (value) => typeof value === 'string' && /^[^/]+(?:\/[^/]+){0,2}$/u.test(value),
};

/** @throws ClusterError */
export function checkFault(fault: Fault, method: 'inject' | 'explore'): void {
  const count = integer(0, Number.MAX_SAFE_INTEGER);
  checkOptions(fault, {
    type: oneOf(faultTypes),
    deployment: text,
    code: oneOf(refusalCodes),
    target: targetRule,
    verb: oneOf(fault?.type === 'fail-read' ? readVerbs : Object.keys(gerunds)),
    event: oneOf(eventTypes),
    occurrence: integer(1, Number.MAX_SAFE_INTEGER),
    step: count,
    restartStep: count,
    releaseStep: count,
  });
  checkValue('the option "type"', fault.type, oneOf(faultTypes));
  if (fault.code === 409 && fault.verb === 'create')
    throw new ClusterError('409 applies only to a write with a resourceVersion, which a create never has');
  if (isWatchFault(fault) && fault.target?.split('/').length === 3)
    throw new ClusterError(`the target of ${fault.type} cannot be a subresource`);
  const needsStep = method === 'explore' && fault.type === 'stale-list';
  if (needsStep) checkValue('the option "restartStep"', fault.restartStep, count);
  const applies = {
    code: fault.type === 'refuse',
    verb: !isWatchFault(fault),
    event: isWatchFault(fault),
    step: method === 'explore',
    restartStep: needsStep,
    releaseStep: method === 'explore' && isWatchFault(fault),
  };
  for (const [name, isValid] of Object.entries(applies))
    if (!isValid && fault[name as keyof Fault] !== undefined)
      throw new ClusterError(`the option "${name}" does not apply to a fault of type ${fault.type} in ${method}()`);
  if (fault.releaseStep !== undefined && fault.releaseStep <= (fault.step ?? Infinity))
    throw new ClusterError('the option "releaseStep" requires an earlier "step"');
}

/** Whether a call counts toward the fault's `occurrence`. */
export function matches(fault: Fault, call: Call): boolean {
  const isTrigger = isWatchFault(fault) ? isEvent : fault.type === 'fail-read' ? isRead : isWrite;
  if (!isTrigger(call) || (fault.deployment ?? call.deployment) !== call.deployment) return false;
  if ((fault.step ?? call.step) !== call.step || (fault.verb ?? fault.event ?? call.verb) !== call.verb) return false;
  if (fault.code === 409 && !call.isConditional) return false;
  if (fault.target === undefined) return !isIncidental(call.kind);
  const [kind, name = '*', subresource = ''] = fault.target.split('/');
  return kind === call.kind && ['*', call.name].includes(name) && subresource === call.subresource;
}

export const targetOf = ({ kind, name, subresource }: Call): string =>
  [kind, name, subresource].filter((each) => each !== '').join('/');

const describeWrite = (call: Call): string =>
  `${gerunds[call.verb]} ${call.name === '' && call.verb === 'create' ? 'a ' : ''}${targetOf(call)}`;

/** Begins each line about one of several Deployments. */
export const prefixOf = (deployment: string | undefined): string =>
  deployment === undefined ? '' : `[${deployment}] `;

export const describeCall = (call: Call): string =>
  `${prefixOf(call.deployment)}${isEvent(call) ? 'event ' : ''}${call.verb} ${targetOf(call)}${call.outcome === undefined ? '' : `: ${call.outcome}`}`;

/**
 * @param trigger undefined for a `stale-list` without a target
 * @param next the write that follows the trigger when there is no fault
 */
export function describeFault(fault: Fault, trigger: Call | undefined, next?: Call, names?: Names): string {
  if (trigger === undefined) return `${prefixOf(fault.deployment)}restarted, and first listed an older state`;
  return prefixOf(trigger.deployment) + describeEffect(fault, trigger, next, names);
}

function describeEffect(fault: Fault, trigger: Call, next: Call | undefined, names: Names): string {
  const event = `${trigger.verb} ${targetOf(trigger)}`;
  const span =
    fault.releaseStep === undefined
      ? ''
      : ` in ${stepName(trigger.step, names)} until ${stepName(fault.releaseStep, names)}`;
  switch (fault.type) {
    case 'refuse':
      return fault.code === 409
        ? `${describeWrite(trigger)} failed with 409, because another client had just changed the object`
        : `${describeWrite(trigger)} was refused with ${fault.code ?? 500}`;
    case 'lose-response':
      return `the response to ${describeWrite(trigger)} was lost`;
    case 'restart':
      return `stopped after ${describeWrite(trigger)}${next === undefined ? '' : `, before ${describeWrite(next)}`}`;
    case 'pause':
      return `paused after ${describeWrite(trigger)}, until the cluster had reacted`;
    case 'fail-read':
      return `${trigger.verb === 'get' ? 'getting' : 'listing'} ${targetOf(trigger)} failed with 500`;
    case 'lag-watch':
      return `the ${trigger.kind} watch lagged behind the others, from the event ${event}${span}`;
    case 'expire-watch':
      return `the ${trigger.kind} watch missed the events from ${event}${span}, and ended with 410`;
    case 'stale-list':
      return `restarted${fault.restartStep === undefined ? '' : ` after ${stepName(fault.restartStep, names)}`}, and first listed the state from before ${describeWrite(trigger)}`;
    default:
      return fault.type satisfies never;
  }
}
