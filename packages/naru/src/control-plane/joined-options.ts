/** What a control-plane machine that has joined records about itself. Such a machine is also a node, in the host's network. */
export interface JoinedMachineOptions {
  /** The name of the machine and of its Node. */
  readonly name: string;
  readonly address: string;
  /** The labels of the Node, as KEY=VALUE. */
  readonly labels: readonly string[];
  /** The address of the first machine, which is the gateway to its container nodes. */
  readonly nodeGateway?: string | undefined;
}
