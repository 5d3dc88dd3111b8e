import type { HostPort } from './pod-info.ts';

/** A multiset of host ports. */
export class HostPorts {
  /** Users by `PROTOCOL/PORT/IP`, and by `PROTOCOL/PORT` for all addresses together. */
  readonly #users = new Map<string, number>();

  add(ports: readonly HostPort[], by: 1 | -1): void {
    for (const { hostIP, protocol, hostPort } of ports)
      for (const key of [`${protocol}/${hostPort}`, `${protocol}/${hostPort}/${hostIP}`]) {
        const users = (this.#users.get(key) ?? 0) + by;
        if (users > 0) this.#users.set(key, users);
        else this.#users.delete(key);
      }
  }

  /** Whether any of the ports is in use; 0.0.0.0 conflicts with every address. */
  conflictsWith(ports: readonly HostPort[]): boolean {
    if (this.#users.size === 0) return false;
    return ports.some(({ hostIP, protocol, hostPort }) => {
      const port = `${protocol}/${hostPort}`;
      if (!this.#users.has(port)) return false;
      return hostIP === '0.0.0.0' || this.#users.has(`${port}/0.0.0.0`) || this.#users.has(`${port}/${hostIP}`);
    });
  }
}
