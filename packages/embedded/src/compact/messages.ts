/** The IPC messages between a supervisor and its compact process. `name` identifies a component, such as `kubelet-1`. */

export interface StartMessage {
  readonly type: 'start';
  readonly name: string;
  readonly package: string;
  readonly args: readonly string[];
  readonly logFile: string;
}

export interface StopMessage {
  readonly type: 'stop';
  readonly name: string;
  readonly signal: NodeJS.Signals;
}

/** The answer to a `StartMessage`, sent when the component has stopped or has failed to start. */
export interface ExitMessage {
  readonly name: string;
  /** The exit status that a separate process would have. */
  readonly status: number;
}
