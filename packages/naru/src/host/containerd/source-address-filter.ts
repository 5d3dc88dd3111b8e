/**
 * Keeps a pod with NET_RAW from sending with another pod's IP or MAC address, which NetworkPolicies and ARP would trust. A wrapper
 * of the CNI plugin `bridge` puts an nftables filter on the node's end of each pod's veth, before any container starts.
 *
 * Before each change, nft reads every table and set, one request each, and starts over if another change happens meanwhile. So a node's
 * pods share one table, their rules have no sets, not even anonymous ones, and a lock admits one nft at a time.
 */
import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { shellWord, writeDurably } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';

/** Ends an nft that hangs while it holds the lock. */
const NFT_TIMEOUT_SECONDS = 30;
const TABLE = 'netdev naru-pods';

/**
 * The filter, with shell variables. A pod is no router (CVE-2020-10749), and may advertise only its own IPv6 addresses, which follow the
 * first 64 bits of a neighbor advertisement. `$ipv4` has the rules for its IPv4 address, if it has one.
 */
const rules = `table $table {
  chain $chain {
    type filter hook ingress device \\"$veth\\" priority 0; policy drop;
    $ipv4
    icmpv6 type nd-router-advert drop
    icmpv6 type nd-redirect drop
    \${others:+icmpv6 type nd-neighbor-advert $others drop}
    ether saddr $mac ip6 saddr :: accept
    ether saddr $mac ip6 saddr $link_local accept
    \${ip6:+ether saddr $mac ip6 saddr $ip6 accept}
  }
}`;

/**
 * A shell script, because starting Node would delay every pod. With the argument `check`, it tests whether the kernel can filter. With
 * `restore`, it installs the filter for the result of an earlier call, which it reads from stdin.
 */
function wrapperScript(bridgePlugin: string): string {
  return `#!/bin/sh
PATH=$PATH:/usr/sbin:/sbin
plugin=${shellWord(bridgePlugin)}
table='${TABLE}'
chain=pod-$(printf %.12s "$CNI_CONTAINERID")
# This shell starts nft itself, so a call that the runtime kills while it waits changes nothing.
write() { flock 9 && timeout ${NFT_TIMEOUT_SECONDS} nft "$@" >&2; } 9>>"$0.lock"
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
  write "$@" "${rules}"
}
ip= ip6=
if [ "$1" = check ]; then
  veth=lo mac=00:00:00:00:00:00 ip=127.0.0.1 link_local=::1
  filter --check
  exit
fi
# An additional interface belongs to the network of another plugin.
[ "$CNI_IFNAME" = eth0 ] || exec "$plugin"
[ "$CNI_COMMAND" = DEL ] && write "add table $table; add chain $table $chain; delete chain $table $chain"
[ "$CNI_COMMAND" = ADD ] || exec "$plugin"
[ "$1" = restore ] && plugin=cat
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

/** Writes the wrapper into `dir`. @returns false, after a warning, if this host cannot filter */
export async function installSourceAddressFilter(
  plugins: string,
  dir: string,
  warn: (message: string) => void,
): Promise<boolean> {
  await mkdir(dir, { recursive: true });
  const wrapper = join(dir, 'bridge');
  await writeDurably(wrapper, wrapperScript(join(plugins, 'bridge')), { mode: 0o755 });
  // Any user who can open the file can take the lock.
  await appendFile(`${wrapper}.lock`, '', { mode: 0o600 });
  try {
    await runProgram(wrapper, ['check']);
    return true;
  } catch (error) {
    warn(
      `warning: pods can forge source addresses, because the filter needs flock, nft and the kernel's netdev family: ${(error as ProgramError).reason.split('\n')[0]}`,
    );
    return false;
  }
}

/** The name of a sandbox's chain. */
export const chainOf = (sandboxId: string): string => `pod-${sandboxId.slice(0, 12)}`;

/** The filters of the node in this network namespace, as text. Empty if it has none. */
export async function listSourceAddressFilters(): Promise<string> {
  return (await runProgram('nft', [`list table ${TABLE}`]).catch(() => ({ stdout: '' }))).stdout;
}

/** Deletes the table of the node in this network namespace, if it has one. */
export async function removeSourceAddressFilter(): Promise<void> {
  await runProgram('nft', [`delete table ${TABLE}`]).catch(() => undefined);
}
