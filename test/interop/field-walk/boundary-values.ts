/** The values that the field walk tries in a scalar field. */
import type { FieldType } from '@naru/api';

/** Each is valid in some of upstream's name and path formats, and invalid in the others. */
const strings = ['', 'a', 'Not valid!', 'A_b', '1.b', 'example.com/a', '/a/../b', 'a'.repeat(64), 'a'.repeat(1025)];
const addresses = [
  '',
  'a',
  '192.0.2.1',
  '192.0.2.01',
  '0.0.0.0',
  '127.9.9.9',
  '169.254.0.1',
  '224.0.0.1',
  '2001:db8::1',
  '2001:DB8:0::1',
  '::ffff:192.0.2.1',
  '::1',
  'fe80::1',
];
const cidrs = ['', 'a', '192.0.2.1', '10.1.0.0/24', '10.1.0.1/24', '10.01.0.0/24', '2001:db8::/64', '2001:DB8::/64'];

const indexLists = ['', 'a', '0,2', '1,0', '0-2', '1-1', '0-1-2', '3'];

const addressField = /^(ip|ips|addresses|nameservers|.*IPs?)$/u;
const cidrField = /^(cidrs?|except|podCIDRs?|loadBalancerSourceRanges)$/u;

/** `known` lists the values of an enumeration. */
export function boundaryValues(name: string, type: FieldType, known: readonly string[] | undefined): unknown[] {
  switch (type.type) {
    case 'string':
      if (known !== undefined) return ['', 'Other', ...known];
      if (name.endsWith('Indexes')) return indexLists;
      if (addressField.test(name)) return addresses;
      return cidrField.test(name) ? cidrs : strings;
    case 'integer':
      // In a dry run, upstream allocates the port after the last one that it was given, even beyond 65535.
      if (name === 'nodePort') return [-1, 0, 1, 32_768];
      return [-1, 0, 1, 101, 65_536, 2 ** 31 - 1, ...(type.format === 'int64' ? [2 ** 32 + 1] : [])];
    case 'number':
      return [-1, 0, 0.5];
    case 'boolean':
      return [false, true];
    case 'IntOrString':
      return [-1, 0, 1, 65_536, '', 'a', '1', '0%', '100%', '101%'];
    case 'Quantity':
      return ['-1', '0', '0.0001', '1.5', '1024Mi'];
    case 'Time':
      return ['2021-01-01T01:00:00+01:00'];
    case 'MicroTime':
      return ['2021-01-01T01:00:00.000001+01:00'];
    case 'bytes':
      return ['', 'YQ=='];
    case 'any':
      return [{}, { a: 1 }, 'a', [1]];
    default:
      return [];
  }
}

export const mapKeys = ['', 'a', 'Not valid!', 'example.com/a', 'a'.repeat(254)];
export const resourceNames = [
  ...mapKeys,
  'cpu',
  'storage',
  'pods',
  'hugepages-2Mi',
  'kubernetes.io/a',
  'requests.example.com/a',
];
