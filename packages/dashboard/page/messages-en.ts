import type {
  Actor,
  Durability,
  MemberState,
  Milestone,
  PodState,
  ProcessAction,
  ProcessState,
  RouteProblem,
  Stage,
  Step,
  StepKind,
} from '../src/protocol.ts';
import { formatCount } from './format.ts';

function milestone(each: Milestone): string {
  switch (each.kind) {
    case 'lastWrite':
      return 'Last write before';
    case 'failed':
      return `${each.wasLeader ? 'Leader' : 'Member'} ${each.member} stops responding`;
    case 'election':
      return `${each.member} reports no leader`;
    case 'elected':
      return `${each.member} wins the election (term ${each.term})`;
    case 'firstWrite':
      return 'First write after';
    case 'quorumLost':
      return 'Quorum is lost';
    case 'quorumRestored':
      return 'Quorum is restored';
    case 'caughtUp':
      return `${each.member} has caught up${each.entries > 0 ? ` on ${formatCount(each.entries)} log entries` : ''}`;
    default:
      return each satisfies never;
  }
}

export const en = {
  language: 'en',
  otherLanguage: '한국어',
  toggleTheme: 'Switch between light and dark',
  views: { cluster: 'Cluster', failover: 'Failover', pod: "A pod's life", workloads: 'Workloads', status: 'Status' },
  navigation: 'Views',
  connection: { connecting: 'Connecting', live: 'Live', lost: 'Disconnected', refused: 'No access' },
  unauthorized: 'This page needs the token of the running cluster. Open the URL that this command prints:',
  refused: (message: string) => `The dashboard's server refuses this page: ${message}.`,
  disconnected: (time: string) => `The dashboard's server is not responding. Everything shown is from ${time}.`,
  stale: (time: string) =>
    `The API cannot confirm changes. Nodes, pods and Leases are as of ${time}; the store and the processes are live.`,
  statusHint: 'The findings of naru status, checked every 10 seconds',
  findingLevels: { fault: 'Fault', warning: 'Warning' },
  checking: 'Checking…',
  noProblems: 'No faults or warnings.',
  memoryBudget: 'Memory budget',
  memoryWarnings: {
    nearlyFull: "The cluster's objects nearly fill its memory budget. Delete objects, or add memory and restart it.",
    full: 'The cluster is full, and refuses new objects. Delete objects, or add memory and restart it.',
  },
  staleTag: 'stale',
  close: 'Close',
  copy: 'Copy',
  copied: 'Copied',
  equivalent: 'Equivalent command',
  running: 'Running…',
  runYourself: 'Run this in a terminal',
  showAll: (count: number) => `Show all ${formatCount(count)}`,

  store: 'Store',
  storeHint: 'Holds all state, replicated with Raft.',
  quorum: (up: number, all: number, needed: number) => `${up} of ${all} members up, ${needed} needed`,
  noQuorum: 'No quorum',
  term: 'term',
  commit: 'commit',
  lag: 'lag',
  apiServers: 'API servers',
  apiHint: 'Stateless. Only they talk to the store.',
  storeLink: 'etcd v3',
  clientLink: 'watch, write',
  controllers: 'Control loops',
  controllersHint: 'Turn desired state into pods, and place them.',
  lease: (age: string) => `Lease renewed ${age} ago`,
  leaseExpired: 'Lease expired',
  noLease: 'Lease not held',
  addOns: 'Add-ons',
  nodes: 'Nodes',
  nodesHint: 'Run the pods that are bound to them.',
  noNodes: 'The cluster has no nodes.',
  nodeReady: 'Ready',
  nodeNotReady: 'Not ready',
  cordoned: 'Cordoned',
  cpu: 'CPU',
  memory: 'Memory',
  requested: 'requested',
  pods: (count: number) => `${formatCount(count)} ${count === 1 ? 'pod' : 'pods'}`,
  unscheduled: 'Waiting for a node',
  memberStates: {
    leader: 'Leader',
    follower: 'Follower',
    electing: 'Electing',
    catchingUp: 'Catching up',
    starting: 'Starting',
    paused: 'Paused',
    down: 'Down',
  } satisfies Record<MemberState, string>,
  processStates: {
    running: 'Running',
    starting: 'Starting',
    notReady: 'Not ready',
    paused: 'Paused',
    down: 'Down',
  } satisfies Record<ProcessState, string>,
  podStates: {
    pending: 'Pending',
    starting: 'Starting',
    ready: 'Ready',
    notReady: 'Not ready',
    failing: 'Failing',
    terminating: 'Terminating',
    completed: 'Completed',
    failed: 'Failed',
  } satisfies Record<PodState, string>,
  processActions: { kill: 'Kill', pause: 'Pause', resume: 'Resume', restart: 'Restart' } satisfies Record<
    ProcessAction,
    string
  >,
  composeHint: 'Docker manages this process, and the dashboard has no access to Docker. Copy a command to run it.',
  unmanaged: 'naru does not manage this process.',

  killLeader: 'Kill the leader',
  revive: (name: string) => `Bring ${name} back`,
  lastMinute: 'The last minute',
  failoverHint:
    'While this page is open, it writes through the API about ten times a second and reads each write back. A green tick is one acknowledged write.',
  noIncidents: 'Nothing has failed since this page was opened. Kill the leader to see an election.',
  writes: 'Writes',
  election: 'Election',
  now: 'now',
  leaderOfTerm: (term: number) => `Leader, term ${term}`,
  legendWrite: 'acknowledged write',
  legendFailed: 'failed writes',
  durability: ({ checked, lost }: Durability) =>
    `${formatCount(lost)} of ${formatCount(checked)} acknowledged writes lost`,
  gap: (duration: string) => `Writes paused for ${duration}`,
  gapOngoing: (duration: string) => `Writes blocked for ${duration} so far`,
  incidentFailover: (from: string, to: string) => `Failover from ${from} to ${to}`,
  incidentElected: (name: string) => `${name} was elected`,
  incidentQuorum: 'Quorum lost',
  incidentQuorumRestored: 'Quorum lost and restored',
  incidentFailed: (name: string) => `${name} stopped responding`,
  incidentReturned: (name: string) => `${name} is back`,
  incidentElection: 'Leader election',
  milestone,

  podFilter: 'Filter by name or namespace',
  podList: 'Pods, newest first',
  noPods: 'There are no pods yet. Deploy the example, and follow one from request to endpoint.',
  podHint:
    'Components never call each other: each watches the API and writes back. Every row is one write that the store committed. Open a row to see what it changed.',
  notFromStart:
    'This pod is older than the page. Only its Events remain of its start, with times in whole seconds (≈).',
  podDeleted: 'This pod has been deleted.',
  podFailed: 'This pod has failed, and will not run again.',
  details: 'YAML, events and logs',
  actors: { client: 'Client', controller: 'Controller', scheduler: 'Scheduler', kubelet: 'Kubelet' } satisfies Record<
    Actor,
    string
  >,
  apiServer: 'API server',
  stored: 'stored',
  revision: (revision: number) => `rev ${revision}`,
  by: (author: string) => `by ${author}`,
  unknownAuthor: 'author not recorded',
  request: (verb: Step['verb'], kind: string) => `${verb} ${kind}`,
  noChanges: 'No fields to show.',
  omitted: (count: number) => `…and ${count} more fields`,
  stages: {
    created: 'Created',
    bound: 'Bound to a node',
    started: 'Started',
    ready: 'Ready',
    endpoints: 'In endpoints',
  } satisfies Record<Stage, string>,
  waitingFor: {
    created: 'Waiting to be created',
    bound: 'Waiting for the scheduler to choose a node',
    started: 'Waiting for the kubelet to start the containers',
    ready: 'Waiting to become ready',
    endpoints: 'Waiting to be added to endpoints',
  } satisfies Record<Stage, string>,
  stoppedAt: 'Stopped here',
  blockedBy: (name: string, state: string) => `${name}: ${state}`,
  steps: {
    requested: 'Requested',
    noticed: 'Noticed, ReplicaSet scaled',
    created: 'Pod created',
    unschedulable: 'No node fits',
    bound: 'Bound to a node',
    scheduled: 'Reported as scheduled',
    accepted: 'Noticed on the node',
    pulling: 'Pulling the image',
    pulled: 'Image pulled',
    containerCreated: 'Container created',
    started: 'Container started',
    running: 'Running',
    ready: 'Ready',
    notReady: 'No longer ready',
    addedToEndpoints: 'Added to endpoints',
    removedFromEndpoints: 'Removed from endpoints',
    terminating: 'Deletion requested',
    deleted: 'Deleted',
    warning: 'Warning',
    event: 'Event',
    updated: 'Updated',
  } satisfies Record<StepKind, string>,

  example: 'Example application',
  exampleHint: (namespace: string) => `These actions affect only the namespace ${namespace}.`,
  deploy: 'Deploy the example',
  scaleUp: 'Scale up',
  scaleDown: 'Scale down',
  rollOut: 'Roll out',
  rollBack: 'Roll back',
  deletePod: 'Delete this pod',
  open: 'Open',
  workloads: 'Workloads',
  workloadsHint: 'Controllers work until the actual state matches the desired state.',
  noWorkloads: 'There are no workloads yet.',
  desired: 'desired',
  ready: 'ready',
  upToDate: 'up to date',
  rolloutStates: { ready: 'Matches', catchingUp: 'Converging', failing: 'Stuck' },
  currentRevision: 'current',
  otherPods: 'Other pods',
  traffic: 'Traffic',
  trafficHint: 'A request passes from an Ingress to a Service, and on to a ready endpoint.',
  noIngress: 'No Ingress',
  noService: 'The Service does not exist',
  noAddress: 'No controller has given it an address',
  routeProblems: {
    noService: () => '503: no such Service',
    noPort: (port: number | string) => `503: the Service has no TCP port ${port}`,
    noEndpoints: (port: number | string) => `503: no ready endpoint for port ${port}`,
  } satisfies Record<RouteProblem, (port: number | string) => string>,
  endpoints: 'Endpoints',
  noEndpoints: 'No endpoints',
  tabs: { yaml: 'YAML', events: 'Events', logs: 'Logs' },
  noEvents: 'No events.',
  noLog: 'The log is empty.',
  logHint: 'At most the last 200 lines are shown, and fewer if they are long. For the whole log, run:',
  logCut: 'The last line is too long, so only its start is shown.',
  container: 'Container',
  gone: 'This object has been deleted.',
  showLife: "Show this pod's life",
};

export type Messages = typeof en;
