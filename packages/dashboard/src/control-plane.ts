/** The dashboard's interface to the process that hosts it. */
import type { Durability, FindingView, Interval, MemoryUse, ProcessAction, ProcessView } from './protocol.ts';

/** One status poll of a store member. */
export interface MemberSample {
  readonly name: string;
  readonly atMs: number;
  /** Undefined if the member did not respond. */
  readonly status:
    | {
        readonly leader: boolean;
        readonly hasLeader: boolean;
        readonly isLearner: boolean;
        readonly term: number;
        readonly commitIndex: number;
        readonly appliedIndex: number;
        readonly alarms: readonly string[];
      }
    | undefined;
}

/** One probe write through the API, from request to response. `checked` and `lost` count the earlier writes that it read back. */
export interface WriteSample extends Interval, Durability {
  /** Undefined if the write was acknowledged. */
  readonly error: string | undefined;
}

export interface StoreListener {
  member(sample: MemberSample): void;
  write(sample: WriteSample): void;
}

export interface ControlPlane {
  /** The names of the store's members. They change when a machine joins or leaves. */
  readonly members: readonly string[];
  /** Polls the members and makes probe writes until the result is disposed. */
  record(listener: StoreListener): Disposable;
  processes(): Promise<readonly ProcessView[]>;
  /** Undefined if the cluster has no memory budget, or no API server answers. */
  memoryUse(): Promise<MemoryUse | undefined>;
  /** What `naru status` says below its table. */
  readonly findings: () => Promise<readonly FindingView[]>;
  /** Absent if another program, such as a container engine, manages the processes. */
  readonly control?: (action: ProcessAction, name: string) => Promise<void>;
}
