/** The settings that the launcher on the user's host passes to naru inside the cluster's container. Pure. */

export interface LauncherSettings {
  /** The NodePorts that are published on the host, as FIRST-LAST. */
  readonly nodePorts: string;
  /** The host's names and addresses, for the API server's certificate. */
  readonly hosts: readonly string[];
  /** The text before and after COMMAND in a `naru COMMAND` that the user would type on the host. */
  readonly commandLine: readonly [string, string];
  /** The host's path of the dashboard's example. */
  readonly exampleFile: string;
}

export const LAUNCHER_VARIABLE = 'NARU_LAUNCHER';

/** Undefined outside the container of `--runtime docker`. */
export function launcherSettings(env: Readonly<Record<string, string | undefined>>): LauncherSettings | undefined {
  const text = env[LAUNCHER_VARIABLE];
  return text === undefined ? undefined : (JSON.parse(text) as LauncherSettings);
}
