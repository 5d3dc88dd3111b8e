/** Keeps a restored copy from announcing the load balancer addresses of a cluster that still runs. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { cidrContains, parseIp, parsePoolRange, rangesContain, type Service } from '@naru/api';
import { timeoutSignal } from '@naru/component';
import { networksOf } from '../host/host-addresses.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';

const CONNECT_TIMEOUT_MS = 2000;

/** A refusal is an answer too. */
export async function answers(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port }).on('error', () => undefined);
  return await once(socket, 'connect', { signal: timeoutSignal(CONNECT_TIMEOUT_MS) })
    .then(
      () => true,
      ({ code }: NodeJS.ErrnoException) => code === 'ECONNREFUSED',
    )
    .finally(() => socket.destroy());
}

/** Whether another machine answers for one of these Services at a pool address that this host could announce. */
export async function isPoolInUse(pool: string, services: readonly Service[]): Promise<boolean> {
  const ranges = pool.split(',').flatMap((each) => parsePoolRange(each) ?? []);
  const isAnnounceable = (address: string): boolean => {
    const ip = parseIp(address);
    return (
      ip !== undefined &&
      rangesContain(ranges, address) &&
      networksOf(ANY_ADDRESS).some((each) => cidrContains(each, ip))
    );
  };
  const probes = services.flatMap(({ spec, status }) => {
    const { port } = spec?.ports?.find(({ protocol = 'TCP' }) => protocol === 'TCP') ?? {};
    const addresses = (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = '' }) => (isAnnounceable(ip) ? ip : []));
    return port === undefined ? [] : addresses.map(async (address) => await answers(address, port));
  });
  return (await Promise.all(probes)).includes(true);
}
