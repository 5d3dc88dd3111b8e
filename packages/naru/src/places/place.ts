/** Where a machine's processes run. Each place is a directory beside this file, which states how it differs from the host itself. */
import type { Logger } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';
import type { ClusterOptions } from '../spec/options.ts';
import type { Problem } from '../spec/problems.ts';
import type { StoreMember } from '../spec/store-members.ts';

/** What the namespaces of a cluster need to know about it. */
export interface NamespacedCluster {
  readonly options: ClusterOptions;
  readonly members: readonly StoreMember[];
}

/** The namespaces of a cluster that runs without root. Commands are outside them, and the supervisor is inside. */
export interface UserNamespaces {
  /** The ports of the host that lead into them. */
  ports(cluster: NamespacedCluster): readonly { readonly name: string; readonly port: number }[];
  /** The words to put before the supervisor's command line, which create them. */
  launcher(cluster: NamespacedCluster, env: NodeJS.ProcessEnv): Promise<readonly string[]>;
  /** The words to put before a program outside them that handles the files of containers. */
  readonly fileLauncher: readonly string[];
  /** Prepares them from the inside. The ports stay published until disposal. */
  prepare(cluster: NamespacedCluster, logger: Logger, env: NodeJS.ProcessEnv): Promise<AsyncDisposable>;
  /** The path under which this process sees their root directory. */
  root(dataDir: string): Promise<string>;
  /** @returns an error message for each remaining process; undefined if there was none to stop */
  stop(graceMs: number | undefined, context: CommandContext): Promise<readonly string[] | undefined>;
}

export interface Place {
  /** Whether the processes are in the host's own network namespace, and so share its firewall and its LAN. */
  readonly isOnHostNetwork: boolean;
  /** Set if each component is a container of its own, which an engine starts and replicates instead of a supervisor. */
  readonly isUnsupervised?: true;
  readonly namespaces?: UserNamespaces;
  /** Set if pods cannot be put into cgroups. */
  readonly lacksCgroups?: boolean;
  /** Set if naru may enable IPv6, because the network namespace is the cluster's own. */
  readonly mayEnableIpv6?: true;
  /** A name that cluster-dns resolves to find the user's machine. Default: the nodes know its addresses. */
  readonly hostTarget?: string;
  /** More names and addresses for the API server's certificate. */
  readonly certificateHosts?: readonly string[];
  /** The NodePort range to allocate from first, because only these ports are published. */
  readonly publishedNodePorts?: string;
  /** Default: the dashboard listens on the loopback address, and finds its example itself. */
  readonly dashboard?: { readonly host: string; readonly exampleFile: string };
  /** Address ranges that the cluster's own must not overlap. */
  readonly reservedCidrs?: string;
  /** Why volumes cannot be backed up or restored, if so. */
  readonly whyNoVolumeBackup?: string;
  /** The rules for the options of a start. */
  readonly problems?: (options: ClusterOptions) => readonly Problem[];
  /** Its limits, for the end of a start. */
  readonly notice?: readonly string[];
}

export const localPlace: Place = { isOnHostNetwork: true };
