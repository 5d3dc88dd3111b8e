/** The messages between the server and the page. Times are milliseconds since the epoch, on the server's clock. */

export type ProcessAction = 'kill' | 'pause' | 'resume' | 'restart';

export type ProcessState = 'running' | 'starting' | 'notReady' | 'paused' | 'down';

export interface ProcessView {
  readonly name: string;
  /** The component, such as `kv`, `apiserver` or `kubelet`; `node` for a container that holds a whole node. */
  readonly role: string;
  readonly node?: string;
  readonly state: ProcessState;
  /** The number of containers, if the process is a Compose service with several. */
  readonly replicas?: number;
  /** The shell command for each action that applies to the process. */
  readonly commands: Readonly<Partial<Record<ProcessAction, string>>>;
}

export type MemberState = 'leader' | 'follower' | 'electing' | 'catchingUp' | 'starting' | 'paused' | 'down';

export interface MemberView {
  readonly name: string;
  readonly state: MemberState;
  /** The last reported values. They are stale while the member does not respond. */
  readonly term: number;
  readonly commitIndex: number;
  /** Log entries that the leader has committed and this member has not applied. */
  readonly lag: number;
  readonly alarms: readonly string[];
}

export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

/** One acknowledged probe write, or a run of failed ones. */
export interface WriteSpan extends Interval {
  readonly acknowledged: boolean;
}

export interface Timeline extends Interval {
  readonly members: readonly {
    readonly name: string;
    readonly spans: readonly (Interval & { readonly state: MemberState; readonly term: number })[];
  }[];
  readonly writes: readonly WriteSpan[];
}

export type Milestone = { readonly atMs: number } & (
  | { readonly kind: 'lastWrite' | 'firstWrite' | 'quorumLost' | 'quorumRestored' }
  | { readonly kind: 'failed'; readonly member: string; readonly wasLeader: boolean }
  | { readonly kind: 'election' | 'elected'; readonly member: string; readonly term: number }
  | { readonly kind: 'caughtUp'; readonly member: string; readonly entries: number }
);

/** The probe writes that were read back from the store, and how many of them were missing. */
export interface Durability {
  readonly checked: number;
  readonly lost: number;
}

/** A disruption of the store, from the first change until it is stable again. */
export interface Incident {
  readonly id: number;
  readonly startMs: number;
  readonly ongoing: boolean;
  readonly timeline: Timeline;
  readonly milestones: readonly Milestone[];
  /** The pause in acknowledged writes at each loss of the leader or the quorum. It ends with the timeline while writes still fail. */
  readonly gaps: readonly (Interval & { readonly ongoing: boolean })[];
  readonly durability: Durability;
}

export interface ControlPlaneView {
  readonly nowMs: number;
  readonly members: readonly MemberView[];
  readonly hasQuorum: boolean;
  readonly processes: readonly ProcessView[];
  /** Whether the dashboard can run the process commands itself. */
  readonly canControlProcesses: boolean;
  /** Set while the API cannot confirm that the objects are current. */
  readonly stale?: { readonly sinceMs: number; readonly message: string };
  readonly durability: Durability;
  readonly leases: readonly LeaseView[];
  /** Measured usage by node name. Empty without metrics-server. */
  readonly usage: Readonly<Record<string, Amounts>>;
  /** Undefined if the cluster has no memory budget. */
  readonly memoryUse: MemoryUse | undefined;
  /** Undefined until the first check has finished. */
  readonly findings: readonly FindingView[] | undefined;
}

/** An item of `naru status`. */
export interface FindingView {
  readonly level: 'fault' | 'warning' | 'note';
  readonly text: string;
}

/** How much of the memory budget the cluster's objects use. */
export interface MemoryUse {
  readonly usedBytes: number;
  readonly budgetBytes: number;
  readonly state: 'ok' | 'nearlyFull' | 'full';
}

export interface LeaseView {
  readonly role: string;
  readonly holder: string;
  readonly renewedMs: number;
  readonly durationMs: number;
}

export interface Amounts {
  readonly milliCpu: number;
  readonly memoryBytes: number;
}

export type PodState =
  | 'pending'
  | 'starting'
  | 'ready'
  | 'notReady'
  | 'failing'
  | 'terminating'
  | 'completed'
  | 'failed';

interface Identity {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly createdMs: number;
  /** The UID of the object's controller. */
  readonly owner?: string;
}

export interface PodSummary extends Identity {
  readonly kind: 'Pod';
  readonly state: PodState;
  /** The READY and STATUS columns of `kubectl get pods`. */
  readonly readyContainers: string;
  readonly status: string;
  readonly node: string;
  /** Zero once the pod has finished, since it then takes nothing from its node. */
  readonly requests: Amounts;
}

export interface NodeSummary extends Identity {
  readonly kind: 'Node';
  readonly ready: boolean;
  readonly cordoned: boolean;
  readonly zone: string;
  readonly allocatable: Amounts;
}

export interface WorkloadSummary extends Identity {
  readonly kind: 'Deployment' | 'ReplicaSet' | 'StatefulSet' | 'DaemonSet';
  readonly desired: number;
  readonly ready: number;
  readonly updated: number;
  /** Whether the rollout is complete. */
  readonly complete: boolean;
  /** The reason of a condition that reports a failure, such as `ProgressDeadlineExceeded`. */
  readonly failure?: string;
  /** The Deployment revision; 0 for objects that have none. */
  readonly revision: number;
  readonly images: readonly string[];
}

export interface ServiceSummary extends Identity {
  readonly kind: 'Service';
  readonly type: string;
  readonly addresses: readonly string[];
}

export interface EndpointSliceSummary extends Identity {
  readonly kind: 'EndpointSlice';
  readonly service: string;
  readonly endpoints: readonly { readonly address: string; readonly ready: boolean; readonly podUid?: string }[];
}

export interface IngressSummary extends Identity {
  readonly kind: 'Ingress';
  /** Whether a controller has published an address for it. */
  readonly hasAddress: boolean;
  readonly routes: readonly IngressRoute[];
}

export type RouteProblem = 'noService' | 'noPort' | 'noEndpoints';

export interface IngressRoute {
  readonly host: string;
  readonly path: string;
  readonly service: string;
  readonly port: number | string;
  /** Why the ingress answers 503. */
  readonly problem?: RouteProblem;
}

export type Summary =
  | PodSummary
  | NodeSummary
  | WorkloadSummary
  | ServiceSummary
  | EndpointSliceSummary
  | IngressSummary;

/** Each action names its target, so that it does what its command says even if the page's view is out of date. */
export type ExampleAction =
  | { readonly action: 'deploy' }
  | { readonly action: 'rollOut'; readonly image: string }
  | { readonly action: 'rollBack'; readonly revision: number }
  | { readonly action: 'scale'; readonly replicas: number }
  | { readonly action: 'deletePod'; readonly pod: string };

export interface ExampleView {
  readonly namespace: string;
  readonly deployment: string;
  readonly container: string;
  /** The manifest's path, as the user would type it. */
  readonly file: string;
  /** Where the example's Ingress responds. */
  readonly url: string;
  readonly images: readonly string[];
  readonly replicasMax: number;
}

/** The subprotocol of `/api/stream`. A browser cannot set headers on a WebSocket, so it offers the token as a second subprotocol. */
export const STREAM_PROTOCOL = 'dashboard.naru.dev';
export const TOKEN_PROTOCOL_PREFIX = 'bearer.';

/** The body of an error response. */
export interface Refusal {
  readonly message: string;
  /** With 401: the command that prints the current URL. */
  readonly urlCommand?: string;
}

/** One message of the WebSocket `/api/stream`. The first has the whole state, and later ones have the changes. */
export interface Update {
  /** Only in the first message. */
  readonly example?: ExampleView;
  readonly controlPlane: ControlPlaneView;
  /** The last minute, without the writes of earlier updates. */
  readonly recent: Timeline;
  /** New and changed incidents. */
  readonly incidents: readonly Incident[];
  readonly changed: readonly Summary[];
  /** The UIDs of deleted objects. */
  readonly removed: readonly string[];
  /** Increases whenever an object or an event changes. */
  readonly version: number;
}

export interface Change {
  readonly path: string;
  readonly before?: string;
  readonly after?: string;
}

export type Actor = 'client' | 'controller' | 'scheduler' | 'kubelet';

export type StepKind =
  | 'requested'
  | 'noticed'
  | 'created'
  | 'unschedulable'
  | 'bound'
  | 'scheduled'
  | 'accepted'
  | 'pulling'
  | 'pulled'
  | 'containerCreated'
  | 'started'
  | 'running'
  | 'ready'
  | 'notReady'
  | 'addedToEndpoints'
  | 'removedFromEndpoints'
  | 'terminating'
  | 'deleted'
  | 'warning'
  | 'event'
  | 'updated';

/** One stored write that concerns a pod. */
export interface Step {
  readonly kind: StepKind;
  /** When the watch delivered the write. */
  readonly atMs: number;
  /** Set if the write preceded the watch. `atMs` is then an Event's timestamp, in whole seconds. */
  readonly approximate?: true;
  /** Absent if Kubernetes does not record who made the write. */
  readonly author?: { readonly name: string; readonly actor: Actor };
  readonly verb: 'create' | 'update' | 'delete';
  readonly object: { readonly kind: string; readonly name: string };
  readonly revision: number;
  /** An Event's message, or the node of a binding. */
  readonly detail?: string;
  readonly changes: readonly Change[];
  /** The number of changes left out of `changes`. */
  readonly omitted: number;
}

export type Stage = 'created' | 'bound' | 'started' | 'ready' | 'endpoints';

export interface Cause {
  readonly reason?: string;
  readonly message?: string;
}

/** The response to `GET /api/pods/UID/life`. */
export interface PodLife {
  readonly namespace: string;
  readonly name: string;
  readonly deleted: boolean;
  /** Whether the pod's creation was observed. */
  readonly fromStart: boolean;
  readonly steps: readonly Step[];
  readonly reached: readonly Stage[];
  /** The stage that the pod has yet to reach, with the cause if one is reported. */
  readonly waiting?: Cause & { readonly stage: Stage };
  /** Set if the pod has failed and will not run again. */
  readonly failure?: Cause;
}

/** The response to `GET /api/objects/UID`. */
export interface ObjectDetails {
  readonly yaml: string;
  readonly events: readonly {
    readonly atMs: number;
    readonly type: string;
    readonly reason: string;
    readonly message: string;
    readonly count: number;
  }[];
  /** A pod's containers, with the default one first. */
  readonly containers: readonly string[];
}

/** The response to `GET /api/pods/UID/log`. */
export interface LogTail {
  readonly text: string;
  /** Whether the last line alone exceeds the size limit, so that only its start is included. */
  readonly isCut: boolean;
}
