/**
 * Keeps a pod with NET_RAW from sending with another pod's IP or MAC address, which NetworkPolicies and ARP would trust. A wrapper
 * of the CNI plugin `bridge` puts an nftables filter on the node's end of each pod's veth, before any container starts.
 */
import { execFile } from 'node:child_process';
import { mkdir, readdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { writeDurably } from '@naru/component';

const run = promisify(execFile);

/**
 * The filter, with shell variables. A pod is no router (CVE-2020-10749), and may advertise only its own IPv6 addresses, which follow the
 * first 64 bits of a neighbor advertisement. `$ipv4` has the rules for its IPv4 address, if it has one.
 */
const rules = `table $table {
  chain source {
    type filter hook ingress device \\"$veth\\" priority 0; policy drop;
    $ipv4
    icmpv6 type { nd-router-advert, nd-redirect } drop
    \${others:+icmpv6 type nd-neighbor-advert $others drop}
    ether saddr $mac ip6 saddr { ::, $link_local\${ip6:+, $ip6} } accept
  }
}`;

/** A shell script, because starting Node would delay every pod. With the argument `check`, it tests whether the kernel can filter. */
function wrapperScript(bridgePlugin: string): string {
  return `#!/bin/sh
PATH=$PATH:/usr/sbin:/sbin
plugin='${bridgePlugin.replaceAll("'", String.raw`'\''`)}'
table="netdev naru-pod-$(printf %.12s "$CNI_CONTAINERID")"
remove="add table $table; delete table $table"
# Prints an IPv6 address as a number.
number() (
  IFS=:
  left=$(for group in \${1%::*}; do printf %04x 0x$group; done)
  case $1 in *::*) right=$(for group in \${1#*::}; do printf %04x 0x$group; done) ;; *) right= ;; esac
  printf "0x%s%.$((32 - \${#left} - \${#right}))d%s" "$left" 0 "$right"
)
filter() {
  ipv4=\${ip:+"ether saddr $mac ip saddr $ip accept; ether saddr $mac arp saddr ether $mac arp saddr ip $ip accept"}
  others=\${ip6:+"@th,64,128 != $(number $ip6) @th,64,128 != $(number $link_local)"}
  nft "$@" "$remove; ${rules}" >&2
}
ip= ip6=
if [ "$1" = check ]; then
  veth=lo mac=00:00:00:00:00:00 ip=127.0.0.1 link_local=::1
  filter --check
  exit
fi
[ "$CNI_COMMAND" = DEL ] && nft "$remove" >&2
[ "$CNI_COMMAND" = ADD ] || exec "$plugin"
result=$("$plugin") || { printf '%s\\n' "$result"; exit 1; }
# The result is indented JSON. Its interfaces are the bridge, the node's end of the veth, and the pod's end.
while read -r key value; do
  value=\${value#\\"}
  value=\${value%%[\\"/]*}
  case $key$value in
    '"name":veth'*) veth=$value ;;
    '"mac":'*) mac=$value ;;
    '"address":'*:*) ip6=$value ;;
    '"address":'*) ip=$value ;;
  esac
done <<EOF
$result
EOF
eui64() { printf 'fe80::%02x%s:%sff:fe%s:%s%s' $((0x$1 ^ 2)) "$2" "$3" "$4" "$5" "$6"; }
link_local=$(IFS=:; eui64 $mac)
filter || { echo '{"code":999,"msg":"failed to install the source address filter"}'; exit 1; }
printf '%s\\n' "$result"
`;
}

/**
 * Fills a directory with the wrapper and with links to the other plugins.
 * @returns the directory that containerd should use: `plugins` itself, after a warning, if this host cannot filter
 */
export async function withSourceAddressFilter(
  plugins: string,
  dir: string,
  warn: (message: string) => void,
): Promise<string> {
  await mkdir(dir, { recursive: true });
  for (const name of await readdir(plugins)) {
    if (name === 'bridge') continue;
    await rm(join(dir, name), { force: true });
    await symlink(join(plugins, name), join(dir, name));
  }
  const wrapper = join(dir, 'bridge');
  await writeDurably(wrapper, wrapperScript(join(plugins, 'bridge')), { mode: 0o755 });
  try {
    await run(wrapper, ['check']);
    return dir;
  } catch (error) {
    const { stderr = '', message } = error as Error & { readonly stderr?: string };
    warn(
      `warning: pods can forge source addresses, because nftables' netdev family is unavailable: ${(stderr || message).split('\n')[0]}`,
    );
    return plugins;
  }
}
