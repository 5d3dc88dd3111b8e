import { isWildcardDns1123Subdomain } from '@naru/api';
import t from '@naru/testkit/tap';

await t.test('a wildcard subdomain is "*." followed by a DNS subdomain, with at most 253 characters', async (t) => {
  for (const name of ['*.example.com', '*.com', `*.${'a'.repeat(251)}`])
    t.same(isWildcardDns1123Subdomain(name), [], name);
  for (const name of ['example.com', '*', '*example.com', 'a.*.com', '*.*.com', '*.Example.com'])
    t.match(isWildcardDns1123Subdomain(name), [/^a wildcard DNS-1123 subdomain must start with '\*\.'/u], name);
  t.same(isWildcardDns1123Subdomain(`*.${'a'.repeat(252)}`), ['must be no more than 253 characters']);
});
