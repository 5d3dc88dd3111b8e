import { isIP, SocketAddress } from 'node:net';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { cidrContains, cidrCovers, formatCidr, formatIp, maskedCidr, parseCidr, parseIp } from '../src/index.ts';

const canonical = (text: string): string | undefined => {
  const ip = parseIp(text);
  return ip === undefined ? undefined : formatIp(ip);
};

/** The platform writes addresses that begin with 96 zero bits with a dotted end, which RFC 5952 leaves open. */
const isSame = (address: string, text: string): boolean => {
  const theirs = new SocketAddress({ address, family: 'ipv6' }).address;
  return theirs.includes('.') || theirs === text;
};

await t.test('IP addresses are parsed strictly and formatted canonically', async (t) => {
  const table: readonly (readonly [string, string | undefined])[] = [
    ['10.9.8.7', '10.9.8.7'],
    ['010.9.8.7', undefined],
    ['10.9.8', undefined],
    ['10.9.8.256', undefined],
    ['::', '::'],
    ['::1', '::1'],
    ['1::', '1::'],
    ['0:0:0:0:0:0:0:1', '::1'],
    ['2001:DB8:0:0:1:0:0:1', '2001:db8::1:0:0:1'],
    ['2001:db8:0:1:1:1:1:1', '2001:db8:0:1:1:1:1:1'],
    ['10:0:0:20:0:0:0:30', '10:0:0:20::30'],
    ['::ffff:1.2.3.4', '::ffff:1.2.3.4'],
    ['1:2:3:4:5:6:7', undefined],
    ['1:2:3:4:5:6:7::8', undefined],
    ['1::2::3', undefined],
    ['::1%eth0', undefined],
    ['', undefined],
    ['::12345', undefined],
  ];
  for (const [text, wanted] of table) t.equal(canonical(text), wanted, text);
});

await t.test("IP parsing and formatting agree with Node's", async (t) => {
  const group = fc.oneof(
    fc.constant('0'),
    fc.integer({ min: 0, max: 0xffff }).map((n) => n.toString(16)),
  );
  const text = fc.oneof(
    fc.ipV4(),
    fc.ipV6(),
    fc.array(group, { minLength: 7, maxLength: 9 }).map((groups) => groups.join(':')),
    fc.string({ unit: fc.constantFrom('0', '1', 'f', ':', '.', '::') }),
  );
  fc.assert(
    fc.property(text, (address) => {
      const ip = parseIp(address);
      if ((ip?.family ?? 0) !== isIP(address)) return false;
      if (ip === undefined) return true;
      const again = parseIp(formatIp(ip));
      return again?.number === ip.number && (ip.family === 4 || isSame(address, formatIp(ip)));
    }),
    propertyRuns(2000),
  );
  t.pass();
});

await t.test('CIDRs are parsed, masked and tested for containment', async (t) => {
  for (const bad of ['10.0.0.0/24/garbage', '10.0.0.0/33', '10.0.0.0/', '10.0.0.0', '10.0.0.0/08', '/8', '::/129'])
    t.equal(parseCidr(bad), undefined, bad);
  const range = (text: string) => {
    const cidr = parseCidr(text);
    if (cidr === undefined) throw new Error(text);
    return cidr;
  };
  const ip = (text: string) => range(`${text}/${text.includes(':') ? 128 : 32}`);
  t.equal(formatCidr(maskedCidr(range('10.1.2.3/8'))), '10.0.0.0/8');
  t.equal(cidrContains(range('10.1.2.3/8'), ip('10.255.0.1')), true);
  t.equal(cidrContains(range('::/0'), ip('10.0.0.1')), false);
  t.equal(cidrCovers(range('10.0.0.0/8'), range('10.1.0.0/16')), true);
  t.equal(cidrCovers(range('10.1.0.0/16'), range('10.0.0.0/8')), false);
  t.equal(cidrCovers(range('fd00::/8'), range('fd00::/8')), true);
});
