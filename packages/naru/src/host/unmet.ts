/** A requirement that the host does not meet. */
export interface Unmet {
  /** What is wrong. Without a `command`, it also has the remedy. */
  readonly problem: string;
  /** A shell command that meets the requirement, without a reboot or a new login. */
  readonly command?: string;
}

export const describeUnmet = ({ problem, command }: Unmet): string =>
  command === undefined ? problem : `${problem}: ${command}`;
