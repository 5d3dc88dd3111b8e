import type { VirtualServer } from './ipvs-servers.ts';

interface Known {
  readonly options: string;
  /** The weight of each real server. Weight 0 means draining: the server is removed once its connections have closed. */
  readonly weights: Map<string, number>;
}

/** TCP states in which a connection can still carry data. */
const LIVE = /^(?:ESTABLISHED|SYN_SENT|SYN_RECV|SYNACK|FIN_WAIT|CLOSE_WAIT|LAST_ACK)$/u;

/**
 * Tracks the kernel's virtual servers and computes the `ipvsadm --restore` input that updates them. It does no I/O and assumes
 * that each restore succeeds; call `reset` after a failure.
 */
export class IpvsTable {
  #applied: Map<string, Known> | undefined;
  /** The virtual servers that were tracked before the last reset. */
  #former: ReadonlySet<string> = new Set();

  get isUnknown(): boolean {
    return this.#applied === undefined;
  }

  /** Whether any real server is draining. */
  get isDraining(): boolean {
    return [...(this.#applied?.values() ?? [])].some(({ weights }) => [...weights.values()].includes(0));
  }

  reset(): void {
    if (this.#applied !== undefined) this.#former = new Set(this.#applied.keys());
    this.#applied = undefined;
  }

  /** Loads the kernel's state from the output of `ipvsadm --save --numeric`, ignoring other programs' virtual servers. */
  adopt(saved: readonly string[], isOwn: (key: string) => boolean): void {
    const applied = new Map<string, Known>();
    for (const line of saved) {
      const [, command, key = '', rest = ''] = /^-(A|a) (\S+ \S+) (.*)/u.exec(line.trimEnd()) ?? [];
      if (command === undefined || !(this.#former.has(key) || isOwn(key))) continue;
      if (command === 'A') applied.set(key, { options: rest, weights: new Map() });
      const [, realServer, weight] = /^-r (\S+) .*-w (\d+)/u.exec(rest) ?? [];
      if (command === 'a' && realServer !== undefined) applied.get(key)?.weights.set(realServer, Number(weight));
    }
    this.#applied = applied;
    this.#former = new Set();
  }

  /**
   * Returns the commands that reach `wanted`. Unwanted virtual servers are deleted immediately; unwanted real servers drain
   * first.
   */
  restore(wanted: readonly VirtualServer[]): readonly string[] {
    const applied = (this.#applied ??= new Map<string, Known>());
    const lines: string[] = [];
    for (const { key, options, realServers } of new Map(wanted.map((each) => [each.key, each])).values()) {
      const known = applied.get(key);
      if (known === undefined && realServers.length === 0) continue;
      if (known?.options !== options) lines.push(`${known === undefined ? '-A' : '-E'} ${key} ${options}`);
      const weights = known?.weights ?? new Map<string, number>();
      applied.set(key, { options, weights });
      const setWeight = (realServer: string, weight: number): void => {
        const old = weights.get(realServer);
        if (old === weight) return;
        lines.push(`${old === undefined ? '-a' : '-e'} ${key} -r ${realServer} -m -w ${weight}`);
        weights.set(realServer, weight);
      };
      for (const each of realServers) setWeight(each, 1);
      for (const each of new Set(weights.keys()).difference(new Set(realServers))) setWeight(each, 0);
    }
    const keys = new Set(wanted.map(({ key }) => key));
    for (const key of applied.keys())
      if (!keys.has(key)) {
        lines.push(`-D ${key}`);
        applied.delete(key);
      }
    return lines;
  }

  /**
   * Removes the draining real servers that have no live TCP connection; other protocols are not waited for. `connections` is the
   * output of `ipvsadm --list --connection --numeric`.
   */
  removeDrained(connections: readonly string[]): readonly string[] {
    const live = new Set(
      connections.flatMap((line) => {
        const [protocol, , state = '', , virtual = '', real = ''] = line.trim().split(/\s+/u);
        return protocol === 'TCP' && LIVE.test(state) ? [`-t ${virtual} ${real}`] : [];
      }),
    );
    const lines: string[] = [];
    for (const [key, { weights }] of this.#applied ?? []) {
      for (const [realServer, weight] of weights)
        if (weight === 0 && !live.has(`${key} ${realServer}`)) {
          lines.push(`-d ${key} -r ${realServer}`);
          weights.delete(realServer);
        }
      if (weights.size > 0) continue;
      lines.push(`-D ${key}`);
      this.#applied?.delete(key);
    }
    return lines;
  }
}
