import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { componentMain } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { parseConfig, readConfig } from '../src/config.ts';

const head = 'apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n';

await t.test('the fields of a configuration file map to flag values', (t) => {
  const text = `${head}mode: ipvs
clientConnection: { kubeconfig: /etc/kubeconfig }
hostnameOverride: node-1
bindAddress: 192.0.2.1
healthzBindAddress: 127.0.0.1
metricsBindAddress: 127.0.0.2
clusterCIDR: 10.244.0.0/16,fd00:244::/32
nodePortAddresses: [192.0.2.0/24]
iptables: { masqueradeAll: true, masqueradeBit: 10, localhostNodePorts: false, syncPeriod: 5s }
nftables: { masqueradeBit: 11 }
ipvs: { syncPeriod: 1m, scheduler: lc, excludeCIDRs: [203.0.113.0/24], strictARP: true, tcpTimeout: 15m, tcpFinTimeout: 30s, udpTimeout: 1m }
`;
  const { values, ignored } = parseConfig(text);
  t.same(ignored, []);
  t.same(values, {
    kubeconfig: '/etc/kubeconfig',
    'hostname-override': 'node-1',
    'bind-address': '192.0.2.1',
    'healthz-bind-address': '127.0.0.1:10256',
    'metrics-bind-address': '127.0.0.2:10249',
    'nodeport-addresses': ['192.0.2.0/24'],
    'cluster-cidr': ['10.244.0.0/16', 'fd00:244::/32'],
    'proxy-mode': 'ipvs',
    'masquerade-all': true,
    'iptables-masquerade-bit': 10,
    'iptables-localhost-nodeports': false,
    'iptables-sync-period': 5000,
    'ipvs-sync-period': 60_000,
    'ipvs-scheduler': 'lc',
    'ipvs-exclude-cidrs': ['203.0.113.0/24'],
    'ipvs-strict-arp': true,
    'ipvs-tcp-timeout': 900_000,
    'ipvs-tcpfin-timeout': 30_000,
    'ipvs-udp-timeout': 60_000,
  });
  t.equal(parseConfig(text.replace('ipvs', 'nftables')).values['iptables-masquerade-bit'], 11);
  t.end();
});

await t.test('a full configuration file from kubeadm gives the defaults', (t) => {
  const { values, ignored } = parseConfig(`${head}mode: ""
bindAddress: 0.0.0.0
bindAddressHardFail: false
clientConnection: { acceptContentTypes: "", burst: 0, contentType: "", kubeconfig: /var/lib/kube-proxy/kubeconfig.conf, qps: 0 }
clusterCIDR: ""
configSyncPeriod: 0s
conntrack: { maxPerCore: null, min: null, tcpBeLiberal: false, udpTimeout: 0s }
detectLocal: { bridgeInterface: "", interfaceNamePrefix: "" }
detectLocalMode: ""
healthzBindAddress: ""
iptables: { localhostNodePorts: null, masqueradeAll: false, masqueradeBit: null, minSyncPeriod: 0s, syncPeriod: 0s }
ipvs: { excludeCIDRs: null, scheduler: "", strictARP: false, tcpTimeout: 0s }
logging: { flushFrequency: 0, options: { json: { infoBufferSize: "0" } }, verbosity: 0 }
nodePortAddresses: null
oomScoreAdj: null
winkernel: { enableDSR: false }
`);
  t.same(ignored, []);
  const { values: defaults } = parseConfig(head);
  t.same(values, { ...defaults, kubeconfig: '/var/lib/kube-proxy/kubeconfig.conf' });
  t.end();
});

await t.test('unimplemented fields are reported, and unknown or invalid ones are rejected', (t) => {
  const text = `${head}detectLocalMode: NodeCIDR\nconntrack: { min: 5 }\nipvs: { minSyncPeriod: 30s }\n`;
  t.same(parseConfig(text).ignored, ['conntrack', 'detectLocalMode', 'ipvs.minSyncPeriod']);
  const cases: readonly [string, RegExp][] = [
    ['ipvs: { schedular: rr }', /unknown field "ipvs.schedular"/u],
    ['proxyMode: ipvs', /unknown field "proxyMode"/u],
    ['mode: kernelspace', /mode: Unsupported value/u],
    ['iptables: { masqueradeBit: 32 }', /iptables.masqueradeBit: .*\[0, 31\]/u],
    ['ipvs: { udpTimeout: soon }', /ipvs.udpTimeout/u],
    ['kind: Pod', /duplicate|already/iu],
  ];
  for (const [line, message] of cases) t.throws(() => parseConfig(`${head}${line}\n`), { message }, line);
  t.throws(() => parseConfig('kind: Pod\n'), { message: /expected KubeProxyConfiguration/u });
  t.end();
});

await t.test('--config overrides the corresponding flags', slow, (t) => {
  const main = componentMain('kube-proxy');
  const config = join(t.testdir({ 'config.yaml': `${head}bindAddress: nowhere\n` }), 'config.yaml');
  const args = [main, `--config=${config}`, '--master=http://127.0.0.1:1', '--bind-address=127.0.0.1'];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  t.equal(status, 2);
  t.match(stderr, /"nowhere"/u);
  t.end();
});

await t.test('an error names the file, and only the section of the mode in use is validated', async (t) => {
  const text = `${head}iptables: { masqueradeBit: 32 }\n`;
  const path = join(t.testdir({ 'config.yaml': `${text}mode: iptables` }), 'config.yaml');
  await t.rejects(readConfig(path), {
    message: `--config: ${path}: iptables.masqueradeBit: not in valid range [0, 31]`,
  });
  t.equal(parseConfig(`${text}mode: nftables`).values['iptables-masquerade-bit'], 14);
});
