import type { LauncherSettings } from '../../base/launcher-settings.ts';
import { DOCKER_HOST_NAME } from '../../spec/host-name.ts';
import { ANY_ADDRESS } from '../../spec/ports.ts';
import type { Place } from '../place.ts';

/** The container of `--runtime docker`, as naru inside it sees it. */
export const dockerPlace = ({ nodePorts, hosts, exampleFile }: LauncherSettings): Place => ({
  isOnHostNetwork: false,
  mayEnableIpv6: true,
  hostTarget: DOCKER_HOST_NAME,
  certificateHosts: hosts,
  publishedNodePorts: nodePorts,
  // Docker forwards a published port to the container's own address.
  dashboard: { host: ANY_ADDRESS, exampleFile },
});
